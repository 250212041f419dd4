// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

const (
	// numbersSince is the start of 2026, in Unix milliseconds. The milliseconds since then fit the 12 digits
	// that a job's number has in an id of AWS Batch until 2057.
	numbersSince = 1_767_225_600_000
	// leasesPerJobNumber is how much faster than jobs a cluster may use up the numbers of leases.
	leasesPerJobNumber = 1000
	// maxNumber is the largest integer that every reader of JSON keeps exactly.
	maxNumber = 1 << 53
)

// BatchAfterRestore returns the record that ends a restored journal.
//
// Workers and stores know jobs and leases by number, also those from after the backup. Nobody can be asked for
// the last one: machines may be down, and the same backup may have been restored before. So numbers go on from the
// time. They are new unless the cluster has made more than 1,000 jobs a second, on average, since its last restore.
func BatchAfterRestore(now time.Time) *journalv1.Batch {
	next := uint64(max(now.UnixMilli()-numbersSince, 0))
	entry := &journalv1.Entry{
		TimeMs: now.UnixMilli(),
		Op:     &journalv1.Entry_SkipNumbers{SkipNumbers: &journalv1.SkipNumbers{NextJob: next, NextLease: next * leasesPerJobNumber}},
	}
	return &journalv1.Batch{Version: FormatOf(entry), Entries: []*journalv1.Entry{entry}}
}

func skipNumbers(s *State, op *journalv1.SkipNumbers) error {
	if max(op.GetNextJob(), op.GetNextLease()) > maxNumber {
		return fmt.Errorf("skip to job %d and lease %d: %w: numbers end at %d", op.GetNextJob(), op.GetNextLease(), ErrInvalid, uint64(maxNumber))
	}
	s.usage.skipOutage()
	s.jobs.nextID = max(s.jobs.nextID, op.GetNextJob())
	s.leases.nextID = max(s.leases.nextID, op.GetNextLease())
	// A lease of the backup keeps its tasks and gets no more: others may have run since, under it or a larger number.
	for j := range s.jobs.all {
		if j.leases.Len() > 0 {
			s.jobs.writable(j.ID).fence = s.leases.nextID
		}
	}
	return nil
}
