// SPDX-License-Identifier: Apache-2.0

package stackview

import (
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// role says what a stack is to its task. Stacks are compared within a role, and shown in this order.
type role int

const (
	roleProgram role = iota
	roleChild
	roleThread
	roleLauncher
	// roleHousekeeper always waits, and is left out.
	roleHousekeeper
)

// roleRules tell a process's role by the innermost frame that matches. An empty function matches all.
var roleRules = []struct {
	filePrefix, function string
	role                 role
}{
	{"torch/multiprocessing/spawn.py", "_wrap", roleProgram},
	{"torch/multiprocessing/spawn.py", "join", roleLauncher},
	{"torch/distributed/run.py", "", roleLauncher},
	{"accelerate/commands/launch.py", "", roleLauncher},
	{"deepspeed/launcher/", "", roleLauncher},
	{"multiprocessing/process.py", "_bootstrap", roleChild},
	{"torch/_inductor/compile_worker/__main__.py", "", roleChild},
	{"multiprocessing/resource_tracker.py", "main", roleHousekeeper},
	{"multiprocessing/forkserver.py", "main", roleHousekeeper},
}

// findRole also returns the frames that are the process's own: a forked child still has those of its parent.
func findRole(frames []*volleyv1.StackFrame) (role, []*volleyv1.StackFrame) {
	for i, frame := range slices.Backward(frames) {
		for _, rule := range roleRules {
			if strings.HasPrefix(frame.GetFile(), rule.filePrefix) && (rule.function == "" || rule.function == frame.GetFunction()) {
				return rule.role, frames[i:]
			}
		}
	}
	return roleProgram, frames
}

// startsRanks recognises any other launcher by its children: several ranks, one of which has its own number, if it has any.
func startsRanks(p *volleyv1.ProcessStacks, children []*volleyv1.ProcessStacks) bool {
	ranks := map[uint32]bool{}
	for _, child := range children {
		if child.Rank != nil {
			ranks[child.GetRank()] = true
		}
	}
	return len(ranks) > 1 && (p.Rank == nil || ranks[p.GetRank()])
}

// collectiveWords are parts of the names of functions in which a rank waits for the others.
var collectiveWords = []string{"barrier", "allreduce", "allgather", "broadcast", "reducescatter", "backward", "collective"}

func isInCollective(frame *volleyv1.StackFrame) bool {
	name := strings.ReplaceAll(strings.ToLower(frame.GetFunction()), "_", "")
	return strings.HasPrefix(frame.GetFile(), "torch/distributed/") || strings.HasPrefix(frame.GetFile(), "torch/nn/parallel/") ||
		slices.ContainsFunc(collectiveWords, func(word string) bool { return strings.Contains(name, word) })
}
