// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

const (
	// AgainVariable tells a program that it may send "again".
	AgainVariable = "VOLLEY_SERVE_AGAIN=1"
	// ReplayVariable tells it that its requests pass the worker, so that it should hold only the records that it works on.
	ReplayVariable = "VOLLEY_SERVE_REPLAY=1"
)

// Sparer reports whether records should fail rather than run again, as when they would pay twice. messages are the
// errors that have led there. It is called under the session's lock.
type Sparer func(failed []Held, messages ...string) bool

func (spare Sparer) judgeSpans(spans []span, messages ...string) bool {
	if spare == nil {
		return false
	}
	failed := make([]Held, len(spans))
	for i, p := range spans {
		failed[i] = Held{Records: unwrapRecords(p.queue.records), Offsets: sharding.Run{First: p.offset, Count: p.count}}
	}
	return spare(failed, messages...)
}

// serveAgain is called under mu.
func (s *Session) serveAgain(c *Conn, r *request) {
	var held []span
	for _, run := range r.again {
		first := max(run.First, s.ids.first)
		if end := min(run.End(), s.ids.next); first < end {
			held = slices.AppendSeq(held, s.ids.spans(s.ids.held, sharding.Run{First: first, Count: end - first}))
		}
	}
	isSpared := s.SpareHalves.judgeSpans(held, r.after)
	if !isSpared {
		s.rounds.beginAgain(&s.ids, held)
	}
	_, _ = fmt.Fprintf(c, "{\"again\":%t}\n", !isSpared) // the program may be gone
}
