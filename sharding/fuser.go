// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// MaxFuse is the most records that one process of a map with a target duration gets.
	MaxFuse = 1 << 16
	// maxGrowth is how many times more records a process gets than one that was measured. A few quick
	// records must not hand the rest of the data to one process.
	maxGrowth = 8
	// leastWork is the least part of a process's time, 1/leastWork, that is put down to its records. The
	// difference of two start-up times is mostly noise.
	leastWork = 8
)

// FuseTarget returns how long a process should run that has several successive tasks of the job; 0: each
// task has its own. A checkpoint directory and a permit belong to one task.
func FuseTarget(spec *volleyv1.JobSpec) time.Duration {
	ms := spec.GetSpace().GetMap().GetShard().GetTargetMs()
	if ms <= 0 || spec.GetCheckpoint() != nil || StartsWithPermit(spec) {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// StartsWithPermit reports whether each task of a job waits for a permit before it starts.
func StartsWithPermit(spec *volleyv1.JobSpec) bool {
	return len(spec.GetLimits()) > 0 || spec.GetStartRate() != nil
}

// Fuser finds how many successive records a process needs to run for a target duration. It takes a process
// to need a start-up time, about that of the quickest one, and a time for each record. With only their sum,
// a program that starts slowly would seem to have slow records.
type Fuser struct {
	// Target is the duration; 0: every process gets one record.
	Target time.Duration

	// next is the count that fits the target; 0: nothing is measured.
	next uint64
	// The quickest process so far ran for quickest, with quickestCount records.
	quickest      time.Duration
	quickestCount uint64
	// perRecord is in nanoseconds, without the start-up; 0: no two different counts are measured.
	perRecord float64
}

// Count returns how many records the next process gets, at least 1, if left records wait for slots
// processes. It gets only its share of them, or the last process would hold work that an idle slot could
// do; but no less than take as long as a start-up, since smaller parts would end no sooner.
func (f *Fuser) Count(left, slots uint64) uint64 {
	share := (left + slots - 1) / max(slots, 1)
	if f.perRecord > 0 {
		startUp := float64(f.quickest) - f.perRecord*float64(f.quickestCount)
		share = max(share, uint64(min(max(startUp/f.perRecord, 0), MaxFuse)))
	}
	return max(min(f.next, share, left), 1)
}

// Note records that a process with count records has succeeded after d.
func (f *Fuser) Note(count uint64, d time.Duration) {
	if f.Target <= 0 || count == 0 || d <= 0 {
		return
	}
	if f.quickest == 0 || d < f.quickest {
		f.quickest, f.quickestCount = d, count
	}
	if count < f.next/maxGrowth && d < f.Target {
		return // a small rest, or one that was overtaken: larger ones have said more
	}
	perRecord := float64(d) / float64(count)
	if count > f.quickestCount {
		f.perRecord = min(perRecord, max(float64(d-f.quickest), float64(d)/leastWork)/float64(count-f.quickestCount))
	}
	if f.perRecord > 0 {
		perRecord = min(perRecord, f.perRecord)
	}
	n := float64(count) + float64(f.Target-d)/perRecord
	if f.perRecord == 0 && d < f.Target {
		n = max(n, float64(count+1)) // only another count tells the start-up from the records
	}
	f.next = uint64(max(min(n, maxGrowth*float64(count), MaxFuse), 1))
}
