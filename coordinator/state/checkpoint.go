// SPDX-License-Identifier: Apache-2.0

package state

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// checkpoint is the newest checkpoint of a task that its workers have told of. Only tasks
// with some have one: it is kept beside the records of a chunk, not in them. The ranks of
// a multi-node job save together, and have that of index 0.
type checkpoint struct {
	// attempt that has made it, and its number among those of the task.
	attempt uint16
	number  uint64
	// at is up to when work is in it, in Unix milliseconds.
	at int64
	// optional: the next attempt may begin with less. It lies on one node, or the task was run
	// again by hand, maybe after its checkpoints were deleted.
	optional bool
}

func (v checkpoint) proto() *volleyv1.Saved {
	if v.number == 0 {
		return nil
	}
	return &volleyv1.Saved{Number: v.number, At: v.at, Attempt: uint32(v.attempt)}
}
