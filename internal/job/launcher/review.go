// SPDX-License-Identifier: Apache-2.0

package launcher

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Verdict is what Review has found.
type Verdict struct {
	// TakesDefaults: torchrun may get the job's nodes as its defaults. That is also so if no launcher is in sight.
	TakesDefaults bool
	Conflicts     []Conflict
}

// Conflict says how a launcher contradicts its job.
type Conflict struct{ Problem, Remedy string }

// Review examines a multi-node job whose tasks start in dir. It blocks on the disk.
func Review(spec *volleyv1.JobSpec, dir string) Verdict {
	calls, isForAllNodes := findCalls(spec, dir)
	if !isForAllNodes {
		return Verdict{}
	}
	job := shapeOf(spec)
	v := Verdict{TakesDefaults: job.ranksPerNode == 1}
	var plain *call // one that relies on the defaults
	for _, c := range calls {
		if c.dependsOnRank {
			v.TakesDefaults = false
			continue
		}
		conflict := findConflict(c, job)
		if conflict == nil && reliesOnDefaults(c) {
			plain = c
			conflict = processesOfAccelerate(c, job)
		} else {
			v.TakesDefaults = false
		}
		v.addConflict(c, conflict)
	}
	lacksDefaults := plain != nil && !v.TakesDefaults && job.ranksPerNode == 1
	if lacksDefaults && job.maxNodes > 1 {
		v.addConflict(plain, &Conflict{"is not told of the job's nodes, because another launcher of the job must not be", adviseOptions(plain)})
	}
	return v
}

func (v *Verdict) addConflict(c *call, conflict *Conflict) {
	if conflict == nil {
		return
	}
	subject := "`" + c.name + "` "
	if c.file != "" {
		subject += "in " + c.file + " "
	}
	if named := (Conflict{subject + conflict.Problem, conflict.Remedy}); !slices.Contains(v.Conflicts, named) {
		v.Conflicts = append(v.Conflicts, named)
	}
}

func reliesOnDefaults(c *call) bool {
	nodes := c.options[c.nodes]
	areNodesKnown := isKnown(nodes) || nodeCountRE.MatchString(nodes)
	return c.program != deepspeed && !c.placesItself() && areNodesKnown
}

// findCalls returns the calls of all nodes. isForAllNodes is false if the nodes have different roles, of which one
// has no launcher, or if the job sets torchrun's number of nodes itself.
func findCalls(spec *volleyv1.JobSpec, dir string) (calls []*call, isForAllNodes bool) {
	m := spec.GetMultiNode()
	searched := map[*volleyv1.NodeGroup]bool{}
	var hasRoles, hasNodeWithoutCall bool
	for node := range m.GetNodes() {
		group := sharding.GroupOf(m, node)
		if searched[group] {
			continue
		}
		searched[group] = true
		f := finder{dir: dir, variables: map[string]string{}}
		for _, v := range slices.Concat(spec.GetEnv(), group.GetEnv()) {
			f.variables[v.GetName()] = v.GetValue()
		}
		if f.variables["PET_NNODES"] != "" {
			return nil, false
		}
		command, run, _ := sharding.RankCommand(spec, node)
		f.searchCommand(command, place{})
		f.searchScript(run, place{})
		hasRoles = hasRoles || run != spec.GetRun() || !slices.Equal(command, spec.GetCommand())
		hasNodeWithoutCall = hasNodeWithoutCall || len(f.calls) == 0
		calls = append(calls, f.calls...)
	}
	for _, c := range calls {
		c.isOfGroup = len(searched) > 1
	}
	return calls, !hasRoles || !hasNodeWithoutCall
}
