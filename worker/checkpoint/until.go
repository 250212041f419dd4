// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"fmt"
	"time"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// workUntilMs is the time up to which the files have the work of their task, in Unix milliseconds:
// when it asked for the checkpoint, or else its last write. Later work is only in its memory, so the
// time of the commit would promise too much for a task that writes rarely.
func workUntilMs(files []*file, note *checkpointv1.Note, began time.Time) int64 {
	last := int64(0)
	for _, f := range files {
		last = max(last, f.stamp.changed, f.stamp.modified)
	}
	if at := time.Unix(0, last); note == nil && last > 0 && at.Before(began) {
		return at.UnixMilli()
	}
	return began.UnixMilli()
}

// WorkUntil is up to when the work of a task is in a checkpoint.
func WorkUntil(c *checkpointv1.Commit) time.Time {
	if c.GetUntilMs() == 0 { // an older version has made it
		return time.UnixMilli(c.GetTimeMs())
	}
	return time.UnixMilli(c.GetUntilMs())
}

// checkBehind returns ErrBehind if the head lacks a checkpoint that the task is known to have made.
func (a *Attempt) checkBehind(h *checkpointv1.Head) error {
	has := uint64(0)
	if n := len(h.GetCommits()); n > 0 {
		has = h.GetCommits()[n-1].GetNumber()
	}
	switch {
	case has >= a.KnownNumber:
		return nil
	case has == 0:
		return fmt.Errorf("%w: it has none, and the task has made checkpoint %d", ErrBehind, a.KnownNumber)
	}
	return fmt.Errorf("%w: its newest is checkpoint %d, and the task has made %d", ErrBehind, has, a.KnownNumber)
}
