// SPDX-License-Identifier: Apache-2.0

package journaltest

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/coordinator/journal"
)

// caller uses a journal as the contract demands: it consumes events, keeps the
// delivered records and checks the invariants at each event.
type caller struct {
	t testing.TB
	j journal.Journal
	// state is every record since the snapshot, snapshot what was restored.
	state    []journal.Record
	snapshot []byte
	restored uint64 // index of the snapshot, 0: none

	leading  bool
	term     uint64
	proposed [][]byte // and not delivered as own
	// With unstableLeader, losing leadership is not an error. lost are the
	// records that it left undecided or refused, oldest first. Those not
	// committed when leadership returns never will be, and are proposed again.
	unstableLeader bool
	lost           [][]byte
	failed         error
	events         []journal.EventKind
}

// patience is the timeout for one event on a busy machine.
const patience = 60 * time.Second

// open opens the journal and waits until it leads.
func open(t testing.TB, s Subject) *caller {
	t.Helper()
	j, err := s.Open()
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { _ = j.Close() }) // closed already in most tests; its error is tested there
	o := &caller{t: t, j: j, unstableLeader: s.UnstableLeader}
	o.until(func() bool { return o.leading })
	return o
}

// until takes events until ok holds.
func (c *caller) until(ok func() bool) {
	c.t.Helper()
	limit := time.NewTimer(patience)
	defer limit.Stop()
	for !ok() {
		if ev, more := c.j.Next(); more {
			c.handle(ev)
			continue
		}
		select {
		case <-c.j.Ready():
		case <-limit.C:
			c.t.Fatalf("nothing more for %v; events so far %v, %d proposals undecided, stats %+v", patience, c.events, len(c.proposed), c.j.Stats())
		}
	}
}

// poll takes the events that are there.
func (c *caller) poll() {
	c.t.Helper()
	for ev, ok := c.j.Next(); ok; ev, ok = c.j.Next() {
		c.handle(ev)
	}
}

func (c *caller) last() uint64 {
	if n := len(c.state); n > 0 {
		return c.state[n-1].Index
	}
	return c.restored
}

func (c *caller) handle(ev journal.Event) {
	c.t.Helper()
	c.events = append(c.events, ev.Kind)
	if c.failed != nil {
		c.t.Fatalf("event %v after failure %v", ev.Kind, c.failed)
	}
	if ev.Term < c.term {
		c.t.Fatalf("event %v of term %d after term %d", ev.Kind, ev.Term, c.term)
	}
	switch ev.Kind {
	case journal.EventRestore:
		b, err := io.ReadAll(ev.Snapshot)
		if err != nil {
			c.t.Fatalf("read snapshot: %v", err)
		}
		if err := ev.Snapshot.Close(); err != nil {
			c.t.Fatalf("close snapshot: %v", err)
		}
		if ev.Index <= c.last() {
			c.t.Fatalf("snapshot of %d after record %d", ev.Index, c.last())
		}
		c.snapshot, c.restored, c.state = b, ev.Index, nil
	case journal.EventCommitted:
		if len(ev.Records) == 0 {
			c.t.Fatal("committed event without records")
		}
		if ev.Own && !c.leading {
			c.t.Fatal("own records outside leadership")
		}
		for _, r := range ev.Records {
			if r.Index <= c.last() {
				c.t.Fatalf("record %d after %d", r.Index, c.last())
			}
			c.state = append(c.state, r)
			if !ev.Own {
				if len(c.lost) > 0 && string(c.lost[0]) == string(r.Data) {
					c.lost = c.lost[1:]
				}
				continue
			}
			if len(c.proposed) == 0 || string(c.proposed[0]) != string(r.Data) {
				c.t.Fatalf("own record %d is not the oldest of %d proposals", r.Index, len(c.proposed))
			}
			c.proposed = c.proposed[1:]
		}
	case journal.EventLeading:
		if c.leading || ev.Term <= 0 {
			c.t.Fatalf("leading in term %d, while leading: %v", ev.Term, c.leading)
		}
		c.leading, c.term = true, ev.Term
		for len(c.lost) > 0 && c.tryPropose(c.lost[0]) {
			c.lost = c.lost[1:]
		}
	case journal.EventFollowing:
		if !c.leading {
			c.t.Fatal("following without leading")
		}
		if c.unstableLeader {
			c.lost = append(c.proposed, c.lost...)
		}
		c.leading, c.proposed = false, nil
	case journal.EventFailed:
		if ev.Err == nil {
			c.t.Fatal("failed without an error")
		}
		c.leading, c.proposed, c.failed = false, nil, ev.Err
	default:
		c.t.Fatalf("event of kind %d", ev.Kind)
	}
}

// propose hands over one record and does not wait.
func (c *caller) propose(data []byte) {
	c.t.Helper()
	if len(c.lost) > 0 || !c.tryPropose(data) { // in order
		c.lost = append(c.lost, data)
	}
}

// tryPropose reports whether the record was accepted.
func (c *caller) tryPropose(data []byte) bool {
	c.t.Helper()
	switch err := c.j.Propose(data); {
	case err == nil:
		c.proposed = append(c.proposed, data)
		return true
	case c.unstableLeader && errors.Is(err, journal.ErrNotLeader):
		return false
	default:
		c.t.Fatalf("propose: %v", err)
		return false
	}
}

// put proposes records and waits until they are committed.
func (c *caller) put(data ...[]byte) {
	c.t.Helper()
	for _, d := range data {
		c.propose(d)
	}
	c.awaitCommitted()
}

// awaitCommitted waits until no proposal is undecided.
func (c *caller) awaitCommitted() {
	c.t.Helper()
	c.until(func() bool {
		c.poll()
		return len(c.proposed)+len(c.lost) == 0 && c.leading
	})
}

// startSnapshot takes a snapshot that holds text and returns a function that
// waits for it.
func (c *caller) startSnapshot(text string) (wait func() error) {
	c.t.Helper()
	return c.startSnapshotWith(func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	})
}

func (c *caller) startSnapshotWith(write func(io.Writer) error) (wait func() error) {
	c.t.Helper()
	done := make(chan error, 2)
	err := c.j.Snapshot(write, func(err error) { done <- err })
	for ; c.unstableLeader && errors.Is(err, journal.ErrBusy); err = c.j.Snapshot(write, func(err error) { done <- err }) {
		c.awaitCommitted()
	}
	if err != nil {
		c.t.Fatalf("snapshot: %v", err)
	}
	return func() error {
		c.t.Helper()
		limit := time.After(patience)
		for {
			c.poll() // obligation 2
			select {
			case err := <-done:
				return err
			case <-c.j.Ready():
			case <-limit:
				c.t.Fatalf("snapshot not done for %v", patience)
			}
		}
	}
}

// mustSnapshot takes a snapshot and waits for it.
func (c *caller) mustSnapshot(text string) {
	c.t.Helper()
	if err := c.startSnapshot(text)(); err != nil {
		c.t.Fatalf("snapshot: %v", err)
	}
}

func (c *caller) close() {
	c.t.Helper()
	if err := c.j.Close(); err != nil {
		c.t.Fatalf("close: %v", err)
	}
}

// wantData fails unless the state is exactly data.
func (c *caller) wantData(data [][]byte) {
	c.t.Helper()
	var got [][]byte
	for _, r := range c.state {
		got = append(got, r.Data)
	}
	if d := cmp.Diff(text(data), text(got)); d != "" {
		c.t.Fatalf("records (-want +got):\n%s", d)
	}
}

// wantSnapshot fails unless the journal began with a snapshot of want.
func (c *caller) wantSnapshot(want string) {
	c.t.Helper()
	if c.restored == 0 || string(c.snapshot) != want {
		c.t.Fatalf("restored %q from index %d, want %q", c.snapshot, c.restored, want)
	}
	if c.events[0] != journal.EventRestore {
		c.t.Fatalf("events %v: the snapshot is not first", c.events)
	}
}

// wantStats fails unless right holds for the statistics of the idle journal.
func (c *caller) wantStats(right func(journal.Stats) bool) {
	c.t.Helper()
	for {
		c.awaitCommitted()
		seen, st := len(c.events), c.j.Stats()
		if right(st) {
			return
		}
		c.poll()
		if !c.unstableLeader || len(c.events) == seen {
			c.t.Fatalf("stats %+v, last record %d, term %d", st, c.last(), c.term)
		}
	}
}

func (c *caller) mustSnapshotIf(ok bool, n int) {
	c.t.Helper()
	if ok {
		c.mustSnapshot(fmt.Sprint(n))
	}
}
