// SPDX-License-Identifier: Apache-2.0

package reuse

import "github.com/volley-batch/volley/internal/job/reads"

// ofTwoTasks lets the first and the last job come from the folders of two tasks.
func ofTwoTasks(list ...*Job) []*Job {
	list[0].Spec.SubmitDir = "/node/work/9/0.1"
	list[len(list)-1].Spec.SubmitDir = "/node/work/9/1.1"
	return list
}

func otherCopyRows() []row {
	own := func(w *path) *path { return renamed(w, "data") }
	return []row{
		{"path-in-other-copy", "+", ofTwoTasks(first(own(old())), last(own(folder("a", 250, 250))))},
		// In one folder, the first job would have read this edit, or made these files.
		{"path-in-other-copy", "-", ofTwoTasks(first(own(old())), last(own(edited(105))))},
		{"not-made-by-a-job", "-", ofTwoTasks(first(own(missing())), last(own(made())))},
		{"made-by-a-job", "+", ofTwoTasks(first(missing()), last(made()))},
		{"read-in-other-copy", "-", ofTwoTasks(usingInPlace("setting", reads.Read, 7, 0)...)},
		{"same-stamp", "+", ofTwoTasks(usingInPlace("/setting", reads.Read, 7, 0)...)},
		{"written-in-other-copy", "-", ofTwoTasks(first(mayWrite(own(missing()))), last(mayWrite(own(missing()))))},
		{"written-in-other-copy", "-", ofTwoTasks(usingInPlace("out", reads.Written, 7, 0)...)},
	}
}
