// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/shellenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addShellEnv gives a job or a step the variables of this process, if it asks for them and goes to a .volley.
func addShellEnv(ctx context.Context, s *Submitter, j *Job, part *jobfile.Loaded) error {
	if !part.GetsShell || s.Embedded == nil {
		return nil
	}
	if len(shellenv.ListCounted(part.Spec)) > 0 && mayRunOnOtherMachines(ctx, s, part.Spec) {
		j.AddWarningsOf(part, part.SendShellVariables()...)
	}
	if j.options.DryRun {
		return nil
	}
	if s.sealedShell == "" {
		sealed, err := shellenv.Seal(ctx, s.Embedded.Dir(), os.Environ())
		if err != nil {
			return fmt.Errorf("encrypt the variables of this shell: %w", err)
		}
		s.sealedShell = sealed
	}
	shellenv.AddSealed(part.Spec, s.sealedShell)
	return nil
}

// mayRunOnOtherMachines is for a job that names no pool: its queue may, or workers may have joined `volley dev`.
// It leaves errors to the submit.
func mayRunOnOtherMachines(ctx context.Context, s *Submitter, spec *volleyv1.JobSpec) bool {
	if name := cmp.Or(spec.GetQueue(), builtin.Queue); name != builtin.Queue {
		queues, _ := s.Client.Queues(ctx)
		if slices.ContainsFunc(queues, func(q *volleyv1.QueueInfo) bool {
			return q.GetQueue().GetName() == name && len(q.GetQueue().GetPools()) > 0
		}) {
			return true
		}
	}
	if s.Embedded.KeepsTasksHere() {
		return false
	}
	nodes, _ := s.Client.Nodes(ctx)
	isLaunched := func(n *volleyv1.Node) bool { return strings.HasPrefix(n.GetPool(), builtin.RunPoolPrefix) }
	return len(slices.DeleteFunc(nodes, isLaunched)) > 1
}
