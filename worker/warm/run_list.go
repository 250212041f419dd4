// SPDX-License-Identifier: Apache-2.0

package warm

import "github.com/volley-batch/volley/sharding"

// runList is a sequence of offsets, in any order. The zero value is empty.
type runList struct {
	runs  []sharding.Run
	count uint64 // offsets in runs
}

// push appends offsets.
func (l *runList) push(runs ...sharding.Run) {
	for _, run := range runs {
		l.count += run.Count
		if last := len(l.runs) - 1; last >= 0 && l.runs[last].End() == run.First {
			l.runs[last].Count += run.Count
		} else if run.Count > 0 {
			l.runs = append(l.runs, run)
		}
	}
}

// pushFront takes ownership of front, and puts it before the others.
func (l *runList) pushFront(front runList) {
	if front.count > 0 {
		front.push(l.runs...)
		*l = front
	}
}

// popRun removes up to n successive offsets from the front. The list must not be empty.
func (l *runList) popRun(n uint64) sharding.Run {
	head := &l.runs[0]
	run := sharding.Run{First: head.First, Count: min(n, head.Count)}
	head.First, head.Count, l.count = run.End(), head.Count-run.Count, l.count-run.Count
	if head.Count == 0 {
		l.runs = l.runs[1:]
	}
	return run
}

// pop removes up to n offsets from the front.
func (l *runList) pop(n uint64) (front runList) {
	for front.count < n && l.count > 0 {
		front.push(l.popRun(n - front.count))
	}
	return front
}
