// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// cancelReasons keeps how tasks were stopped where the job's own fields do not say it, so that a later
// Cancel does not rewrite that. Only a Cancel with keep_reasons writes to it. Nearly all jobs have none: the
// methods that read take a nil receiver.
type cancelReasons struct {
	// own has the reasons of tasks that were stopped by index.
	own map[uint64]string
	// first is the reason of the first Cancel of the whole job, which has failed its waiting tasks; empty
	// until the job is terminated for another reason.
	first string
	// terminated has the tasks that had not ended when they were terminated. Of a job that is no array it
	// has the task only if a lease held it: the job's terminate says the rest.
	terminated *sharding.Set
}

func (r *cancelReasons) hasTerminated(i uint64) bool { return r != nil && r.terminated.Contains(i) }

func (r *cancelReasons) terminatedRuns() int {
	if r == nil {
		return 0
	}
	return r.terminated.Runs()
}

func (r *cancelReasons) clone() *cancelReasons {
	if r == nil {
		return nil
	}
	return &cancelReasons{own: maps.Clone(r.own), first: r.first, terminated: r.terminated.Clone()}
}

func (r *cancelReasons) snapshot() *journalv1.SnapshotCancelReasons {
	if r == nil {
		return nil
	}
	m := &journalv1.SnapshotCancelReasons{First: r.first, Tasks: slices.Sorted(maps.Keys(r.own)), Terminated: r.terminated.AppendPacked(nil)}
	for _, i := range m.GetTasks() {
		m.Reasons = append(m.Reasons, r.own[i])
	}
	return m
}
