// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	maxTaskRanges       = 1000
	maxPicks            = 4
	maxPickedTasks      = 200
	maxPickedAttempts   = 3
	maxPickedParamBytes = 4096
	// counterWorkPerView is about a millisecond of state.TaskCounter.Work.
	counterWorkPerView = 1 << 19
)

func checkPicks(picks []*volleyv1.TaskPick) error {
	if len(picks) > maxPicks {
		return request.Invalid("%d picks are more than %d", len(picks), maxPicks)
	}
	for i, p := range picks {
		if _, ok := volleyv1.TaskCategory_name[int32(p.GetCategory())]; !ok {
			return request.Invalid("picks[%d].category %s is not known", i, p.GetCategory())
		}
		if p.GetLimit() > maxPickedTasks {
			return request.Invalid("picks[%d].limit %d is more than %d", i, p.GetLimit(), maxPickedTasks)
		}
	}
	return nil
}

// taskSummarizer answers one call of SummarizeTasks.
type taskSummarizer struct {
	rows    *rowReader
	counter state.TaskCounter
	ranges  []*volleyv1.TaskRange
}

// viewInSteps calls step n times, in as many views as keep each short.
func (s *taskSummarizer) viewInSteps(ctx context.Context, n uint64, step func(*state.State, *state.Job, uint64)) (err error) {
	for i := uint64(0); i < n && err == nil; {
		err = request.ViewJobByNumber(ctx, s.rows.engine, s.rows.job, func(st *state.State, j *state.Job) {
			for s.counter.Work = 0; i < n && s.counter.Work < counterWorkPerView; i++ {
				step(st, j, i)
			}
		})
	}
	return err
}

func (s *taskSummarizer) countRanges(ctx context.Context, first, end uint64) error {
	err := request.ViewJobByNumber(ctx, s.rows.engine, s.rows.job, func(_ *state.State, j *state.Job) {
		s.counter.Blocks, end = j.Blocks(), min(end, state.TasksInUse(j))
		jobresults.ExtendPoints(s.rows.points, j)
	})
	if err != nil || first >= end {
		return err
	}
	slices.Sort(s.counter.Blocks)
	size := roundRangeSize(end - first)
	return s.viewInSteps(ctx, (end-first-1)/size+1, func(_ *state.State, j *state.Job, i uint64) {
		from := first + i*size
		counts := s.counter.Count(j, sharding.Run{First: from, Count: min(size, end-from)})
		s.ranges = append(s.ranges, &volleyv1.TaskRange{FirstIndex: j.IndexAt(from), Counts: counts[:]})
	})
}

// roundRangeSize returns the first of 1, 2, 5, 10, 20, … that makes at most maxTaskRanges.
func roundRangeSize(tasks uint64) uint64 {
	for power := uint64(1); ; power *= 10 {
		for _, size := range []uint64{power, 2 * power, 5 * power} {
			if (tasks-1)/size < maxTaskRanges {
				return size
			}
		}
	}
}

func (s *taskSummarizer) pickTasks(ctx context.Context, pick *volleyv1.TaskPick) (tasks []*volleyv1.Child, _ error) {
	before := []uint64{0} // tasks of the category before each range, and in all
	for i, r := range s.ranges {
		before = append(before, before[i]+r.GetCounts()[pick.GetCategory()])
	}
	positions := choosePositions(pick, before[len(s.ranges)])
	err := s.viewInSteps(ctx, uint64(len(positions)), func(st *state.State, j *state.Job, i uint64) {
		next, _ := slices.BinarySearch(before, positions[i]+1)
		run := sharding.Run{First: j.PositionOf(s.ranges[next-1].GetFirstIndex()), Count: s.ranges[next-1].GetCounts()[0]}
		index, found := s.counter.Find(j, run, pick.GetCategory(), positions[i]-before[next-1])
		// Tasks may have changed their category since they were counted.
		isAfterLast := len(tasks) == 0 || j.IndexAt(index) > tasks[len(tasks)-1].GetIndex()
		if found && index < j.Size && isAfterLast {
			tasks = append(tasks, st.Task(j, index))
		}
	})
	for i, c := range tasks {
		c.Output, c.Files, c.Attempts = "", nil, c.Attempts[max(0, len(c.Attempts)-maxPickedAttempts):]
		if s.rows.hidden {
			tasks[i] = redact(c)
		} else if params := s.rows.points.ParamsOf(c); len(params) <= maxPickedParamBytes {
			c.Params = params
		}
	}
	return tasks, err
}

// choosePositions returns ascending numbers below total. A sample has a random one of each stretch, since
// equal steps through a grid would always meet the same value of a parameter.
func choosePositions(pick *volleyv1.TaskPick, total uint64) (positions []uint64) {
	random := rand.NewPCG(1, 1)
	for next, left := pick.GetSkip(), uint64(pick.GetLimit()); next < total && left > 0; left-- {
		stretch := uint64(1)
		if pick.GetSample() {
			stretch = max(1, (total-next)/left)
		}
		positions = append(positions, next+random.Uint64()%stretch)
		next += stretch
	}
	return positions
}
