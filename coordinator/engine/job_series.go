// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"container/heap"

	"github.com/volley-batch/volley/coordinator/state"
)

const (
	// namesPerJob is how many series of a single run weigh as much as one job of a longer series. So ten models
	// outlast the repeats of a check, and yet thousands of distinct names do not push out other users.
	namesPerJob = 10
	// recentShare: the jobs that ended last, one in so many of the bound, stay for those who are about to read them.
	recentShare = 10
)

// endedRun is an ended job that is purged with its steps and companions.
type endedRun struct {
	job *state.Job
	// jobs is for how many it counts.
	jobs int
	// isExperiment is set only with Options.KeepExperiments.
	isExperiment bool
}

// seriesKey is the same for the runs of a job file, or of a schedule.
type seriesKey struct {
	user, project, name string
	isExperiment        bool
}

func seriesOf(run endedRun) seriesKey {
	j := run.job
	project := j.Spec.GetSubmitDir()
	if marks := j.Spec.GetProvenance().GetProject(); len(marks) > 0 {
		project = marks[0]
	}
	return seriesKey{j.User, project, cmp.Or(j.Spec.GetFiring().GetSchedule(), j.Name()), run.isExperiment}
}

// runGroup is a series of several runs, or all of a user's series that have only one. Its runs are all experiments, or none is.
type runGroup struct {
	// runs has positions in the order of ending.
	runs minHeap[int]
	// weight is the number of its jobs, for a series times namesPerJob.
	weight int
}

// groupRank is a group as it was when it was ranked. It is outdated if the group has changed since.
type groupRank struct {
	group          *runGroup
	weight, oldest int
	isExperiment   bool
}

// losesBefore reports whether a group loses a run before another does.
func (r groupRank) losesBefore(other groupRank) bool {
	if r.isExperiment != other.isExperiment {
		return other.isExperiment
	}
	return cmp.Or(other.weight-r.weight, r.oldest-other.oldest) < 0
}

// chooseSurplusRuns returns the jobs to purge so that at most keep are left: always the oldest run of the heaviest
// group, and experiments last. runs is in the order of ending, and is written to.
func chooseSurplusRuns(runs []endedRun, keep int) (surplus []uint64) {
	newGroup := func() *runGroup { return &runGroup{runs: minHeap[int]{less: cmp.Less[int]}} }
	singlesOfUser := map[string]map[bool]*runGroup{} // by user and isExperiment
	singlesOf := func(run endedRun) *runGroup { return singlesOfUser[run.job.User][run.isExperiment] }
	total, firstRecent := 0, len(runs)
	for i := len(runs) - 1; i >= 0; i-- {
		if user := runs[i].job.User; singlesOfUser[user] == nil {
			singlesOfUser[user] = map[bool]*runGroup{false: newGroup(), true: newGroup()}
			// A flow with more steps than the bound must neither go at its end, nor push out all others.
			runs[i].jobs = 1
		}
		total += runs[i].jobs
		if total <= max(1, keep/recentShare) {
			firstRecent = i
		}
	}
	if total <= keep {
		return nil
	}
	series := map[seriesKey]*runGroup{}
	for i, run := range runs {
		key := seriesOf(run)
		g := series[key]
		if g == nil {
			g = newGroup()
			series[key] = g
		}
		g.runs.items, g.weight = append(g.runs.items, i), g.weight+run.jobs*namesPerJob // ascending, so a heap
	}
	ranks := minHeap[groupRank]{less: groupRank.losesBefore}
	rankGroup := func(g *runGroup) {
		if g.runs.Len() == 0 {
			return
		}
		last := g.runs.items[0]
		if singles := singlesOf(runs[last]); g.runs.Len() == 1 && g != singles {
			heap.Push(&singles.runs, last)
			singles.weight += runs[last].jobs
			g = singles
		}
		heap.Push(&ranks, groupRank{g, g.weight, g.runs.items[0], runs[last].isExperiment})
	}
	for _, g := range series {
		rankGroup(g)
	}
	for total > keep && ranks.Len() > 0 {
		top, _ := heap.Pop(&ranks).(groupRank)
		g, run := top.group, runs[top.oldest]
		if top.weight != g.weight || top.oldest != g.runs.items[0] || top.oldest >= firstRecent {
			continue
		}
		heap.Pop(&g.runs)
		surplus, total = append(surplus, run.job.ID), total-run.jobs
		if g == singlesOf(run) {
			g.weight -= run.jobs
		} else {
			g.weight -= run.jobs * namesPerJob
		}
		rankGroup(g)
	}
	return surplus
}

// minHeap implements heap.Interface.
type minHeap[T any] struct {
	items []T
	less  func(a, b T) bool
}

func (h *minHeap[T]) Len() int           { return len(h.items) }
func (h *minHeap[T]) Less(i, j int) bool { return h.less(h.items[i], h.items[j]) }
func (h *minHeap[T]) Swap(i, j int)      { h.items[i], h.items[j] = h.items[j], h.items[i] }

func (h *minHeap[T]) Push(x any) {
	item, _ := x.(T)
	h.items = append(h.items, item)
}

func (h *minHeap[T]) Pop() any {
	last := h.items[len(h.items)-1]
	h.items = h.items[:len(h.items)-1]
	return last
}
