// SPDX-License-Identifier: Apache-2.0

package state

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// checkpoint is the newest reported checkpoint of a task. Few tasks have one, so it is kept beside
// the records of a chunk. The ranks of a multi-node job save together, under index 0.
type checkpoint struct {
	// attempt made the checkpoint; number counts the checkpoints of the task.
	attempt uint16
	number  uint64
	// unsavedAttempts have ended before the first of those checkpoints, so no attempt has continued their work.
	unsavedAttempts uint16
	// at is the time up to which it contains the task's work, in Unix milliseconds.
	at int64
	// optional: the next attempt may start without it. It is stored on one node only, or the task
	// was rerun by a user, who may have deleted its checkpoints.
	optional bool
}

// after returns a newly reported checkpoint with what it inherits from the one before, which may be the zero value.
func (v checkpoint) after(old checkpoint) checkpoint {
	v.unsavedAttempts = old.unsavedAttempts
	if old.number == 0 || v.number <= old.number { // the numbers begin again if the checkpoints were lost
		v.unsavedAttempts = max(v.attempt, 1) - 1
	}
	return v
}

// FirstSavingAttempt returns the attempt that made the first checkpoint of task i; 0: none has reported one. It may be
// too low for a task that was stored by format 9 or before.
func FirstSavingAttempt(j *Job, i uint64) uint32 {
	switch v := j.checkpointOf(i); v.number {
	case 0:
		return 0
	case 1:
		return uint32(v.attempt)
	default:
		return uint32(v.unsavedAttempts) + 1
	}
}

func (v checkpoint) proto() *volleyv1.Saved {
	if v.number == 0 {
		return nil
	}
	return &volleyv1.Saved{Number: v.number, At: v.at, Attempt: uint32(v.attempt)}
}
