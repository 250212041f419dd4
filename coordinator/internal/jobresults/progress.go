// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// BlockSize is the number of task records in a block of the state.
	BlockSize = 1024
	// BlocksPerView is how many blocks one view walks.
	BlocksPerView = 64
	// leastWalked is how many records a job counts as in a view, if it has fewer.
	leastWalked = 64
)

// Progress says how far the tasks of a job have come. The caller copies the first group of
// fields from the job, and ReadProgress sets the second.
type Progress struct {
	ID     uint64
	Size   uint64
	Spec   *volleyv1.JobSpec
	Blocks []uint64
	Live   bool
	// Succeeded is set if the job succeeded as a whole.
	Succeeded bool
	// Foreign is set if the results that the job reused may come from another
	// program or other inputs. They do not count.
	Foreign bool
	// InputsChanged is set if some tasks ran with other inputs than were
	// submitted.
	InputsChanged bool
	// StaleWorkers go with InputsChanged: all that ran on these had other inputs.
	StaleWorkers map[uint32]bool
	// OtherStopRule is set if its tasks that were stopped early do not count as done.
	OtherStopRule bool

	// Done are the tasks that succeeded. InProgress are the tasks of a live job
	// that have not ended.
	Done, InProgress *sharding.Set
	// Repeated are the tasks that succeeded with other inputs than were
	// submitted.
	Repeated *sharding.Set
	// Kept are the results that do not count because they are foreign.
	Kept *sharding.Set
	// Failed are the tasks that have run and failed; only read on request.
	Failed *sharding.Set
}

// UnaffectedTasks returns those that a changed input has not concerned. Only tasks that succeeded can tell.
func (p *Progress) UnaffectedTasks() *sharding.Set {
	tasks := p.Done.Clone()
	tasks.Subtract(p.Repeated)
	return tasks
}

// ReadProgress reads which tasks of the jobs have succeeded and, for live jobs,
// which have not ended. The ranks of a multi-node job count all or none. Each
// view walks at most BlocksPerView blocks. Results that a rerun discards
// meanwhile are checked again when the submit is applied.
func ReadProgress(ctx context.Context, eng request.Engine, jobs []*Progress, withFailedTasks bool) error {
	type part struct {
		job    *Progress
		blocks []uint64
	}
	var parts []part
	walked := 0
	ended := map[*Progress]*sharding.Set{}
	view := func() error {
		err := eng.View(ctx, func(st *state.State) {
			for _, p := range parts {
				job := st.Job(p.job.ID)
				if job == nil {
					continue
				}
				for _, b := range p.blocks {
					job.AddSucceeded(p.job.Done, b, !p.job.Foreign)
					if p.job.OtherStopRule {
						job.RemoveStoppedEarly(p.job.Done, b)
					}
					if p.job.InputsChanged {
						job.AddChangedInput(p.job.Repeated, b)
						state.AddResultsOfWorkers(p.job.Repeated, job, b, p.job.StaleWorkers)
					}
					if withFailedTasks {
						job.AddFailed(p.job.Failed, b)
					}
					if p.job.Foreign {
						job.AddSucceeded(p.job.Kept, b, true)
					}
					if p.job.Live {
						job.AddEnded(ended[p.job], b)
					}
				}
			}
		})
		parts, walked = parts[:0], 0
		return err
	}
	for _, j := range jobs {
		j.Done, j.InProgress, j.Repeated, j.Kept, j.Failed = new(sharding.Set), new(sharding.Set), new(sharding.Set), new(sharding.Set), new(sharding.Set)
		if sharding.TasksAreRanks(j.Spec) {
			switch {
			case j.Succeeded && j.Foreign:
				j.Kept.AddRange(0, j.Size)
			case j.Succeeded:
				j.Done.AddRange(0, j.Size)
				if j.InputsChanged {
					j.Repeated.AddRange(0, j.Size)
				}
			case j.Live:
				j.InProgress.AddRange(0, j.Size)
			}
			continue
		}
		if j.Live {
			ended[j] = new(sharding.Set)
		}
		slices.Sort(j.Blocks)
		for blocks := range slices.Chunk(j.Blocks, BlocksPerView) {
			records := len(blocks) * int(min(max(j.Size, leastWalked), BlockSize))
			if walked += records; walked > BlocksPerView*BlockSize {
				if err := view(); err != nil {
					return err
				}
				walked = records
			}
			parts = append(parts, part{j, blocks})
		}
	}
	if err := view(); err != nil || len(ended) == 0 {
		return err
	}
	// After the blocks, so that a task that started meanwhile in another block
	// does not count as ended.
	return eng.View(ctx, func(st *state.State) {
		for j, set := range ended {
			if job := st.Job(j.ID); job != nil {
				job.AddNeverRun(set)
			}
			j.InProgress.AddRange(0, j.Size)
			j.InProgress.Subtract(set)
		}
	})
}
