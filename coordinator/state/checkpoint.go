// SPDX-License-Identifier: Apache-2.0

package state

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// checkpoint is the newest reported checkpoint of a task. Few tasks have one, so it is kept beside
// the records of a chunk. The ranks of a multi-node job save together, under index 0.
type checkpoint struct {
	// attempt made the checkpoint; number counts the checkpoints of the task.
	attempt uint16
	number  uint64
	// at is the time up to which it contains the task's work, in Unix milliseconds.
	at int64
	// optional: the next attempt may start without it. It is stored on one node only, or the task
	// was rerun by a user, who may have deleted its checkpoints.
	optional bool
}

func (v checkpoint) proto() *volleyv1.Saved {
	if v.number == 0 {
		return nil
	}
	return &volleyv1.Saved{Number: v.number, At: v.at, Attempt: uint32(v.attempt)}
}
