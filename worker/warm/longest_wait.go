// SPDX-License-Identifier: Apache-2.0

package warm

import "time"

// longestWait follows the record that a program has held longest. Without it, the answers for later tasks would keep
// a call that hangs from its timeout until the job ends.
type longestWait struct {
	id      uint64
	answers uint64    // of its queue
	since   time.Time // zero: not known
}

// update returns since when nothing has happened in the queue of that record. If something has since the last call,
// it takes the program's last progress, which is no earlier. Some record must be held.
func (w *longestWait) update(ids *idList, lastProgress time.Time) time.Time {
	id := ids.oldestHeld()
	answers := ids.runs[ids.runOf(id)].queue.answers
	if id != w.id || answers != w.answers || w.since.IsZero() {
		*w = longestWait{id, answers, lastProgress}
	}
	return w.since
}
