// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awsid"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxBlockedCancels bounds the jobs that one tick cancels.
const maxBlockedCancels = 10_000

// blockedReason begins the status reason of a job that was blocked for too long. The texts are those of AWS Batch.
const blockedReason = "Canceled by JobStateTimeLimit action due to reason: "

// blockTimers cancels the jobs that stay blocked for longer than their queue allows, see Queue.blocked_timeouts.
// Its times are not journaled: a new leader starts them again, so a job may be cancelled late but never early.
type blockTimers struct {
	// byJob has the jobs that were blocked at the last tick, by a cause that has a timeout.
	byJob map[uint64]blockedSince
}

type blockedSince struct {
	cause volleyv1.BlockCause
	// at is by the boot clock.
	at time.Duration
}

// tick notes which jobs are blocked, and cancels those whose time is up. at is by the boot clock.
func (t *blockTimers) tick(s *state.State, propose proposeFunc, at time.Duration) {
	var blocked map[uint64]blockedSince
	var due []uint64
	for _, c := range s.Classes() {
		timeouts := s.Queue(c.Key.Queue).GetBlockedTimeouts()
		if len(timeouts) == 0 {
			continue
		}
		cause := scheduler.BlockCauseOf(s, s.Job(c.Jobs()[0]))
		i := slices.IndexFunc(timeouts, func(t *volleyv1.BlockedTimeout) bool { return t.GetCause() == cause })
		if i < 0 {
			continue
		}
		if blocked == nil {
			blocked = make(map[uint64]blockedSince, len(t.byJob))
		}
		for _, id := range c.Jobs() {
			if len(s.Pools().MachineWaits()[id]) > 0 && s.Job(id).TimeNeeded() != s.Job(c.Jobs()[0]).TimeNeeded() && scheduler.BlockCauseOf(s, s.Job(id)) != cause {
				continue // only the first is too long for the machines of a provider
			}
			since, known := t.byJob[id]
			if !known || since.cause != cause {
				since = blockedSince{cause, at}
			}
			if blocked[id] = since; (at-since.at).Milliseconds() >= timeouts[i].GetAfterMs() && len(due) < maxBlockedCancels {
				due = append(due, id)
			}
		}
	}
	for _, id := range due {
		// A refusal is tried again at the next tick.
		if propose(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id, Reason: blockedReason + awsid.BlockReason(blocked[id].cause), KeepReasons: true}}}) == nil {
			delete(blocked, id) // a rerun has its own time
		}
	}
	t.byJob = blocked
}
