// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// maxBeginsPerTick bounds the jobs that one tick lets begin, and so its batch.
const maxBeginsPerTick = 10_000

// beginDueJobs ends the wait of the jobs whose JobSpec.not_before has come.
func beginDueJobs(s *state.State, propose proposeFunc, now time.Time) {
	due := s.JobsDueToBegin(now.UnixMilli())
	for _, id := range due[:min(len(due), maxBeginsPerTick)] {
		op := &journalv1.JobUpdate{Job: id, TooEarly: new(false)}
		_ = propose(&journalv1.Entry{Op: &journalv1.Entry_JobUpdate{JobUpdate: op}}) // a refusal is tried again at the next tick
	}
}
