// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// copyChecker holds state.JobCopier to its promises, for one job at a time and a few of its tasks: a copy says what
// the state says until its job is reported as changed, and goes on saying that afterwards.
type copyChecker struct {
	copier state.JobCopier
	// turn counts the copies, and chances the entries after which one could have been made.
	turn, chances uint64
	job           *state.BriefJob // nil: none
	// said is what the state said of the tasks when job was copied.
	said []*volleyv1.Child
}

const (
	// checkedTasks is how many tasks of a job are compared.
	checkedTasks = 4
	// chancesPerCopy keeps the check at a few percent of a simulation.
	chancesPerCopy = 8
)

// afterApply is called after every entry.
func (c *copyChecker) afterApply(s *state.State, e *journalv1.Entry) error {
	outdated := state.OutdatesCopies(e)
	if outdated {
		c.copier = state.JobCopier{}
	}
	changed := s.ChangedJobs()
	if c.job != nil {
		outdated = outdated || slices.Contains(changed, c.job.ID)
		if err := c.compare(s, outdated); err != nil || !outdated {
			return err
		}
	}
	c.job, c.said = nil, nil
	if c.chances++; len(changed) == 0 || c.chances%chancesPerCopy != 0 {
		return nil
	}
	c.turn++
	if c.job = c.copier.Copy(s, changed[c.turn%uint64(len(changed))]); c.job == nil {
		return nil
	}
	for n := range min(c.job.Size, checkedTasks) {
		c.said = append(c.said, briefTask(s, c.job.ID, (c.turn*checkedTasks+n)%c.job.Size))
	}
	return nil
}

func (c *copyChecker) compare(s *state.State, outdated bool) error {
	for _, want := range c.said {
		if !outdated {
			want = briefTask(s, c.job.ID, want.GetIndex())
		}
		if got := c.job.DescribeTask(want.GetIndex()); !proto.Equal(got, want) {
			return fmt.Errorf("the copy of job %d has the task %v, want %v", c.job.ID, got, want)
		}
	}
	if outdated {
		return nil
	}
	live := s.Brief(c.job.ID)
	if !proto.Equal(c.job.Proto(), live.Proto()) || c.job.Open != live.Open || live.Counts().GetStarting() > 0 && !maps.Equal(c.job.ImageIDs(), live.ImageIDs()) {
		return fmt.Errorf("the copy of a job is %v, want %v", c.job.Proto(), live.Proto())
	}
	return nil
}

// briefTask returns the full description of a task, less what a brief one leaves out.
func briefTask(s *state.State, job, index uint64) *volleyv1.Child {
	task := s.Task(s.Job(job), index)
	task.Output, task.Metric, task.Saved = "", nil, nil
	for _, a := range task.GetAttempts() {
		a.Gpu = nil
	}
	return task
}
