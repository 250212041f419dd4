// SPDX-License-Identifier: Apache-2.0

package eventlog

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/sharding"
)

func TestPositionText(t *testing.T) {
	t.Parallel()
	var last Position
	for _, text := range []string{"0", "7-1-0", "7-1-12", "7-1", "7-2-9223372036854775807", "7-10", "7", "12-1"} {
		p, ok := ParsePosition(text)
		if !ok || p.String() != text || p.Compare(last) <= 0 {
			t.Errorf("%q is %v, %t, which must be behind %v", text, p, ok, last)
		}
		last = p
	}
	for _, text := range []string{"", "-", "7-", "-7", "7--1", "7-1-2-3", "x", "+7", "7.1", " 7", "9223372036854775808", "7-18446744073709551615"} {
		if p, ok := ParsePosition(text); ok {
			t.Errorf("%q is read as %v", text, p)
		}
	}
}

// line is the event of one task, or of a job.
type line struct {
	at   Position
	job  uint64
	time int64
}

func linesOf(e Entry) (lines []line) {
	if e.Tasks.Count == 0 {
		return []line{{e.Position(), e.Job, e.Time}}
	}
	for i := e.Tasks.First; i < e.Tasks.End(); i++ {
		lines = append(lines, line{e.Position().OfTask(i), e.Job, e.Time})
	}
	return lines
}

// TestReadersMissNothing: from any position, a reader gets exactly what follows, or ErrGone if some of that
// was dropped.
func TestReadersMissNothing(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		capacity := rapid.SampledFrom([]int{1, 7, blockLen + 1, 2*pageLen + 1}).Draw(t, "capacity")
		log := New(uint64(capacity))
		var entries []Entry
		for record := range uint64(rapid.IntRange(1, 6).Draw(t, "records")) {
			record = 2*record + 1
			events := make([]state.Event, rapid.SampledFrom([]int{0, 1, 5, pageLen / 2}).Draw(t, "events"))
			for i := range events {
				events[i] = state.Event{Job: uint64(1 + i%2), Time: int64(record), Tasks: sharding.Run{First: uint64(i % 3 * 5), Count: uint64(i % 3)}}
				entries = append(entries, Entry{events[i], record, uint64(i + 1)})
			}
			log.Append(record, events)
			log.Append(record, events) // a replay
		}
		var lines []line
		dropped := 0
		for i, e := range entries {
			if lines = append(lines, linesOf(e)...); i < len(entries)-capacity {
				dropped = len(lines)
			}
		}
		q := Query{Job: rapid.Uint64Range(0, 2).Draw(t, "job"), Since: rapid.Int64Range(0, 5).Draw(t, "since")}
		from := dropped
		if n := rapid.IntRange(-1, len(lines)-1).Draw(t, "after"); n >= 0 {
			q.After, from = &lines[n].at, n+1
		}
		var got []line
		for more := true; more; {
			page, err := log.Read(q, nil)
			if err != nil {
				if !errors.Is(err, ErrGone) || from > dropped || len(got) > 0 {
					t.Fatalf("after line %d, with %d dropped: %v", from, dropped, err)
				}
				return
			}
			for _, e := range page.Entries {
				got = append(got, linesOf(e)...)
			}
			q.After, more = &page.Next, page.More
		}
		want := slices.DeleteFunc(slices.Clone(lines[from:]), func(l line) bool { return q.Job != 0 && l.job != q.Job || l.time < q.Since })
		if !slices.Equal(got, want) || *q.After != log.Newest() {
			t.Fatalf("read %d lines up to %v, want %d up to %v", len(got), q.After, len(want), log.Newest())
		}
	})
}

func TestRestored(t *testing.T) {
	t.Parallel()
	log := New(10)
	read := func(after uint64) string {
		page, err := log.Read(Query{After: new(endOf(after))}, nil)
		return fmt.Sprint(len(page.Entries), page.DroppedUntil, err)
	}
	log.Append(3, []state.Event{{Job: 1}})
	log.Restored(3, 100)
	if got := read(0); got != "1 0 <nil>" {
		t.Errorf("after a snapshot of what the log has: %s", got)
	}
	changed := log.Changed(log.Newest())
	select {
	case <-changed:
		t.Error("it has changed without a record")
	default:
	}
	log.Restored(8, 200)
	<-changed
	<-log.Changed(endOf(7))
	log.Append(9, []state.Event{{Job: 2}})
	if gone, kept := read(7), read(8); gone != "0 200 "+ErrGone.Error() || kept != "1 200 <nil>" {
		t.Errorf("before a newer snapshot: %s; from it on: %s", gone, kept)
	}
}
