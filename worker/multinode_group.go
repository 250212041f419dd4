// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"fmt"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/script"
)

// of is how the task of an index is run.
func (p *preparedJob) of(g *multiNode, index uint64) *preparedJob {
	if p == nil || p.err != nil || g == nil || len(p.groups) == 0 {
		return p
	}
	if i := sharding.GroupIndex(g.lease.job.spec.GetMultiNode(), g.NodeOf(index)); i >= 0 {
		return p.groups[i]
	}
	return p
}

// prepareGroups prepares what a multi-node job needs, and its groups.
func (p *processes) prepareGroups(ctx context.Context, j *job, whole *preparedJob) error {
	if j.spec.GetMultiNode() == nil {
		return nil
	}
	p.placeShell.Do(func() { p.shellDir, p.shellErr = p.agent.placeRemoteShell() })
	if p.shellErr != nil {
		return p.shellErr
	}
	for i, g := range j.spec.GetMultiNode().GetGroups() {
		spec := multinode.GroupSpec(j.spec, g)
		prep := *whole
		prep.words, prep.shell, prep.program, prep.script, prep.groups = nil, nil, "", script.Script{}, nil
		prep.baseEnv, prep.env, prep.path, prep.upstreams = nil, nil, "", nil
		prep.limits = limitsOf(spec)
		err := prep.parseCommand(spec)
		if err == nil {
			err = prep.buildBaseEnv(j, spec, p.cfg, p.identityOf(j))
		}
		if err == nil {
			err = p.prepareScript(ctx, spec, &prep)
		}
		if err != nil {
			return fmt.Errorf("multi_node.groups[%d]: %w", i, err)
		}
		prep.resolveProgram(&p.lookup, spec)
		whole.groups = append(whole.groups, &prep)
	}
	return nil
}

// limitsOf is what is enforced of what a job asks for. A CPU limit is kept only
// where the job asks for CPUs by number.
func limitsOf(spec *volleyv1.JobSpec) runner.Limits {
	return runner.Limits{
		CPUMilli:    spec.GetResources().GetCpuMilli(),
		MemoryBytes: spec.GetResources().GetMemoryBytes(),
	}
}
