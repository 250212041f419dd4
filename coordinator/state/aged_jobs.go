// SPDX-License-Identifier: Apache-2.0

package state

import (
	"iter"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// FormatAgedJobs adds the memory of jobs that have aged.
const FormatAgedJobs = 10

// maxAgedJobs bounds each list of AgedJobs. A full one takes about 1.5 MB.
const maxAgedJobs = 10_000

// AgedJobs remembers the jobs that have aged last, for those who ask for one. An element is never written to.
type AgedJobs struct {
	// Both have the oldest first. They are apart so that a stream of small jobs does not push out the experiments.
	experiments, others []*journalv1.AgedJob
}

// All iterates over the jobs in no useful order.
func (t *AgedJobs) All() iter.Seq[*journalv1.AgedJob] {
	return func(yield func(*journalv1.AgedJob) bool) {
		for _, list := range [][]*journalv1.AgedJob{t.experiments, t.others} {
			for _, job := range list {
				if !yield(job) {
					return
				}
			}
		}
	}
}

// IsFull reports whether jobs may have aged that All lacks.
func (t *AgedJobs) IsFull() bool { return max(len(t.experiments), len(t.others)) == maxAgedJobs }

func (t *AgedJobs) add(job *journalv1.AgedJob) {
	list := &t.others
	if job.GetExperiment() {
		list = &t.experiments
	}
	if len(*list) == maxAgedJobs {
		(*list)[0] = nil // the array outlives it
		*list = (*list)[1:]
	}
	*list = append(*list, job)
}

func (t *AgedJobs) snapshot() []*journalv1.AgedJob { return slices.Concat(t.experiments, t.others) }

// purgeJobs applies a Purge entry.
func purgeJobs(s *State, op *journalv1.Purge) error {
	going := describeAgeingJobs(s, op)
	if err := s.lifecycle.purge(op); err != nil {
		return err
	}
	s.results.forgetPurged()
	for _, job := range going {
		if s.Job(job.GetId()) == nil { // a step stays if it is pinned, or another flow shows it
			s.aged.add(job)
		}
	}
	return nil
}

// describeAgeingJobs returns the jobs of an entry and their parts, each once, unless a user deletes them.
func describeAgeingJobs(s *State, op *journalv1.Purge) (jobs []*journalv1.AgedJob) {
	if op.GetBound() == journalv1.AgeingBound_AGEING_BOUND_UNSPECIFIED {
		return nil
	}
	seen := map[uint64]bool{}
	for _, id := range op.GetJobs() {
		if s.Job(id) == nil {
			continue
		}
		parts := AppendJobWithParts(nil, s, s.Job(id))
		isExperiment := IsExperiment(parts)
		for _, part := range parts {
			if seen[part.ID] {
				continue
			}
			seen[part.ID] = true
			job := &journalv1.AgedJob{Id: part.ID, User: part.User, AgedAt: s.step.now, Bound: op.GetBound()}
			if !part.IsPointJob() {
				job.Name = part.Name()
				job.Experiment = isExperiment
			}
			jobs = append(jobs, job)
		}
	}
	return jobs
}
