// SPDX-License-Identifier: Apache-2.0

package stackview

import (
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// newRankProcess takes frames as "file:function".
func newRankProcess(pid, parent, rank uint32, frames ...string) *volleyv1.ProcessStacks {
	stack := &volleyv1.ThreadStack{}
	for _, frame := range frames {
		file, function, _ := strings.Cut(frame, ":")
		stack.Frames = append(stack.Frames, &volleyv1.StackFrame{File: file, Line: 7, Function: function})
	}
	return &volleyv1.ProcessStacks{Pid: pid, ParentPid: parent, Rank: &rank, State: "sleeping", PythonVersion: "3.12", Threads: []*volleyv1.ThreadStack{stack}}
}

func TestOddStackComesFirst(t *testing.T) {
	t.Parallel()
	type processes = []*volleyv1.ProcessStacks
	for name, c := range map[string]struct {
		processes processes
		want      []string
	}{
		"the smallest group": {
			processes{newRankProcess(10, 1, 0, "a.py:step"), newRankProcess(11, 1, 1, "a.py:step"), newRankProcess(12, 1, 2, "a.py:load"), newRankProcess(13, 1, 3, "a.py:step")},
			[]string{"rank 2 on node a, process 12", "ranks 0-1, 3 on node a"},
		},
		"of two, the one outside of a collective": {
			processes{newRankProcess(10, 1, 0, "a.py:all_reduce"), newRankProcess(11, 1, 1, "a.py:load")},
			[]string{"rank 1 on node a, process 11", "rank 0 on node a, process 10"},
		},
		"launchers and loaders are not odd": {
			processes{
				newRankProcess(9, 1, 0, "torch/distributed/run.py:main"), newRankProcess(10, 9, 0, "a.py:step"), newRankProcess(11, 9, 1, "a.py:step"),
				newRankProcess(12, 11, 1, "a.py:step", "multiprocessing/process.py:_bootstrap"), newRankProcess(13, 11, 1, "multiprocessing/resource_tracker.py:main"),
			},
			[]string{"ranks 0-1 on node a", "a child process of rank 1 on node a, process 12", "the launcher on node a, process 9"},
		},
		"an unknown launcher": {
			processes{newRankProcess(9, 1, 0, "start.py:main"), newRankProcess(10, 9, 0, "a.py:step"), newRankProcess(11, 9, 1, "a.py:step")},
			[]string{"ranks 0-1 on node a", "the launcher on node a, process 9"},
		},
		"a shell that waits is left out": {
			processes{{Pid: 9, Name: "sh"}, {Pid: 10, ParentPid: 9, Name: "sleep"}},
			[]string{"rank 0 on node a, process 10"},
		},
	} {
		text := Format(&volleyv1.Stacks{Tasks: []*volleyv1.TaskStacks{{Task: "1#0", Node: "a", Processes: c.processes}}}, render.Style{})
		titles := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return !strings.Contains(line, " on node ") })
		if !slices.Equal(titles, c.want) {
			t.Errorf("%s: want %q in%s", name, c.want, text)
		}
	}
}
