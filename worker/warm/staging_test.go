// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	"github.com/volley-batch/volley/sharding"
)

// scriptedProgram speaks to a session in a synctest bubble, where it can tell that nothing more will come.
type scriptedProgram struct {
	net.Conn // nil
	t        *testing.T
	conn     *Conn
	mu       sync.Mutex
	heard    []byte
}

func newScriptedProgram(t *testing.T, s *Session, queues ...*Queue) *scriptedProgram {
	p := &scriptedProgram{t: t}
	p.conn = s.Accept(p)
	for _, q := range queues {
		s.Begin(q)
	}
	return p
}

func (p *scriptedProgram) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard = append(p.heard, text...)
	return len(text), nil
}

func (p *scriptedProgram) say(lines string) {
	for line := range strings.Lines(lines) {
		_ = p.conn.Serve([]byte(line)) || p.conn.Reject([]byte(line))
		p.conn.session.catchUp()
		synctest.Wait()
	}
}

// hear returns the worker's lines since the last call.
func (p *scriptedProgram) hear() string {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	heard := string(p.heard)
	p.heard = nil
	return strings.TrimSpace(heard)
}

func (p *scriptedProgram) exchange(lines, want string) {
	p.t.Helper()
	p.say(lines)
	if got := p.hear(); got != want {
		p.t.Fatalf("after %s the worker says %q, want %q", lines, got, want)
	}
}

// fakeParts are fakeRecords with pieces and receipts.
type fakeParts struct {
	fakeRecords
	released, refetched uint64
}

func (*fakeParts) AppendPieces(dst []byte, offsets sharding.Run) ([]byte, error) {
	return fmt.Appendf(dst, "[%d,%d]", offsets.First, offsets.Count), nil
}
func (f *fakeParts) Release(offsets sharding.Run)   { f.released += offsets.Count }
func (f *fakeParts) Refetch(offsets []sharding.Run) { f.refetched += offsets[0].Count }
func (f *fakeParts) DoneInPart(offsets sharding.Run, r rows.Receipt) {
	f.unflushed = append(f.unflushed, fmt.Sprintf("%d+%d: %d from %d of %d", offsets.First, offsets.Count, r.Rows, r.FirstRow, r.Part))
}

func (f *fakeParts) newQueue(first, count uint64) *Queue {
	q := NewQueue(f, []sharding.Run{{First: first, Count: count}}, 0, false)
	q.Pieces, q.Parts = f, f
	return q
}

// newPartSession names a part by its number of rows.
func newPartSession() *Session {
	s := NewSession()
	s.StagePart = func(_ context.Context, _ string, n uint64) (rows.Receipt, error) { return rows.Receipt{Part: n}, nil }
	return s
}

func TestBatchesAndPartsSpanTasks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, f := newPartSession(), &fakeParts{}
		s.Draws = true
		p := newScriptedProgram(t, s, f.newQueue(0, 3))
		p.exchange(`{"next": 4, "references": true}`, "")
		if !s.Status().WantsMore {
			t.Error("it wants no further task")
		}
		s.Begin(f.newQueue(10, 3))
		p.exchange(`{"next": 4, "references": true, "values": true}`, `{"first":0,"count":4,"pieces":[[0,3],[10,1]]}`)
		s.NoMore()
		p.exchange(`{"computed": [0, 6], "times": {"model": 1.5}}`, `{"first":4,"count":2,"pieces":[[11,2]],"records":[{"n":11},{"n":12}]}`)
		if st := s.Status(); st.Holds != 0 || st.Computed != 6 || !st.WantsMore || f.released != 6 {
			t.Errorf("%+v; %d released", st, f.released)
		}
		s.Flush()
		s.Flush()
		p.exchange(`{"part": {"path": "/p", "records": [4, 2, 0, 4], "rows": [1, 0, 2, 2, 3, 3]}, "times": {"model": 0.5, "writing": 1}}`, `{"flush":true}`)
		wantFlushed(t, s, &f.fakeRecords, "11+1: 1 from 0 of 11", "12+1: 0 from 1 of 11", "0+2: 2 from 1 of 11", "2+1: 3 from 5 of 11", "10+1: 3 from 8 of 11")
		if n, times := len(s.TakeEnded()), s.TakeStageTimes(); n != 2 || times != (StageTimes{Model: 2 * time.Second, Writing: time.Second}) {
			t.Errorf("%d tasks have ended; times %+v", n, times)
		}
	})
}

func TestWarningGoesToTheTaskOfItsRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		queue := new(fakeParts).newQueue(0, 8)
		newScriptedProgram(t, newPartSession(), queue).say(`{"next": 4}` + "\n" + `{"computed": [0, 4], "warning": "no key"}`)
		if got := findingtest.WantKind(t, finding.ProgramWarning, queue.Finding()).GetText(); got != "no key" {
			t.Errorf("the warning is %q", got)
		}
	})
}

func TestSlowAndFailingStaging(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, f, outcome := NewSession(), &fakeParts{}, make(chan error)
		s.StagePart = func(ctx context.Context, _ string, _ uint64) (rows.Receipt, error) {
			select {
			case err := <-outcome:
				return rows.Receipt{}, err
			case <-ctx.Done():
				return rows.Receipt{}, ctx.Err()
			}
		}
		first, second := f.newQueue(0, 3), f.newQueue(3, 1)
		p := newScriptedProgram(t, s, first, second)
		p.exchange(`{"next": 4, "references": true}`, `{"first":0,"count":3,"pieces":[[0,3]]}`)
		for id := range 3 {
			p.say(fmt.Sprintf(`{"part": {"path": "/p", "records": [%d, 1]}}`, id))
		}
		p.exchange(`{"next": 1}`, "")
		time.Sleep(time.Hour)
		if st := s.Status(); time.Since(st.Since) > 0 || st.WantsMore || st.Computed != 3 {
			t.Errorf("while staging is behind: %+v", st)
		}
		full := errors.New("the disk is full")
		outcome <- full
		p.exchange("", `{"first":3,"records":[{"n":3}]}`)
		s.CancelParts()
		s.Finish()
		if !errors.Is(first.Err(), full) || second.Err() != nil {
			t.Errorf("the errors are %v and %v", first.Err(), second.Err())
		}
		wantFlushed(t, s, &f.fakeRecords)
	})
}

func TestCrashCostsOnePart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, f := newPartSession(), &fakeParts{}
		q := f.newQueue(0, 6)
		q.Fetches = true
		p := newScriptedProgram(t, s, q)
		crash := func() {
			s.Finish()
			q.TakeBack("signal 11", true)
			s = newPartSession()
			p = newScriptedProgram(t, s, q)
		}
		p.say(`{"next": 5}` + "\n" + `{"computed": [0, 2]}`)
		crash()
		p.exchange(`{"next": 5}`+"\n"+`{"next": 5}`, `{"first":5,"records":[{"n":2}]}`)
		p.exchange(`{"computed": [5, 1]}`, `{"first":6,"records":[{"n":3}]}`)
		crash()
		p.exchange(`{"next": 5}`, `{"first":7,"records":[{"n":4}]}`)
		p.exchange(`{"computed": [7, 1], "next": 5}`, `{"first":8,"records":[{"n":2},{"n":0},{"n":1}]}`)
		p.exchange(`{"computed": [8, 3], "next": 5}`, `{"flush":true}`)
		p.exchange(`{"part": {"path": "/p", "records": [7, 4]}}`, `{"first":11,"records":[{"n":5}]}`)
		wantFlushed(t, s, &f.fakeRecords, "3 failed: signal 11", "4+1: 1 from 0 of 4", "2+1: 1 from 1 of 4", "0+2: 1 from 2 of 4")
		if f.refetched == 0 {
			t.Error("the released records were not fetched together")
		}
	})
}

func TestProgramThatNeverClosesAPartIsBroken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeParts{}
		q := f.newQueue(0, 16)
		var sizes []int
		for broken := false; !broken && len(sizes) < 20; broken = q.TakeBack("out of memory", true) {
			s := newPartSession()
			p := newScriptedProgram(t, s, q)
			p.say(`{"next": 1}`)
			for id := q.NextID(); strings.Contains(p.hear(), "records"); id++ {
				p.say(fmt.Sprintf(`{"computed": [%d, 1], "next": 1}`, id))
			}
			sizes = append(sizes, s.Status().Computed)
			s.Finish()
		}
		if fmt.Sprint(sizes) != "[16 16 8 4 2 1]" || !strings.HasSuffix(fmt.Sprint(q.Err()), "its part: out of memory") || len(f.flushed) > 0 {
			t.Errorf("parts of %v; error %v; records %q", sizes, q.Err(), f.flushed)
		}
	})
}

func TestWrongWriterFailsTheTask(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for line, s := range map[string]*Session{
			`{"first": 0, "rows": [{"a": 1}]}`:            newPartSession(),
			`{"computed": [0, 1]}`:                        NewSession(),
			`{"part": {"path": "/p", "records": [0, 1]}}`: NewSession(),
		} {
			f := &fakeParts{}
			q := f.newQueue(0, 2)
			p := newScriptedProgram(t, s, q)
			p.say(`{"next": 1}` + "\n" + line)
			s.Finish()
			if heard := p.hear(); !strings.Contains(heard, "writer: tasks") || q.Err() == nil || len(f.flushed) > 0 {
				t.Errorf("%s: the worker says %s; error %v; records %q", line, heard, q.Err(), f.flushed)
			}
		}
	})
}

// wrongBatchLines are wrong for a program that holds the ids 0 to 3.
var wrongBatchLines = map[string]string{
	`{"computed": [0]}`:                                   "want pairs",
	`{"computed": [0, -1]}`:                               "want pairs",
	`{"computed": [0, 9999999999999999999]}`:              "want pairs",
	`{"computed": [0, 1`:                                  "the line ends",
	`{"computed": [0, 5]}`:                                "with the id 4",
	`{"computed": [0, 1], "computed": [1, 1]}`:            "twice on a line",
	`{"part": "/p"}`:                                      "at least one record",
	`{"part": {"path": 1}}`:                               "want a string",
	`{"part": {"file": "/p"}}`:                            "unknown key",
	`{"part": {"records": [0, 1]}}`:                       "a part needs a",
	`{"part": {"records": [2, 2, 0, 3]}}`:                 "the id 2 twice",
	`{"part": {"records": [0, 2], "rows": []}}`:           "0 counts for 2",
	`{"part": {"records": [0, 1], "rows": [{}]}}`:         "want a count",
	`{"part": {"records": [0, 1], "rows": [4000000000]}}`: "more than",
	`{"part": {"path": "/p", "records": [3, 2]}}`:         "with the id 4",
	`{"split": {"error": "why"}}`:                         "want a batch",
	`{"split": {"first": 1}}`:                             "holds no batch",
	`{"times": {"model": -1}}`:                            "want seconds",
	`{"times": {"model": NaN}}`:                           "want seconds",
	`{"computed": [0, 1], "warning": 1}`:                  "want a text",
	`{"next": 1, "references": 1}`:                        "true or false",
	`{"metrics": {}, "times": {}}`:                        "shares its line",
}

func TestWrongBatchLinesChangeNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for line, want := range wrongBatchLines {
			s := newPartSession()
			newScriptedProgram(t, s, new(fakeParts).newQueue(0, 8)).say(`{"next": 4}` + "\n" + line)
			if st := s.Status(); !strings.Contains(fmt.Sprint(st.Wrong), want) || st.Holds != 4 {
				t.Errorf("%s: %+v, want %q", line, st, want)
			}
		}
	})
}

// FuzzRequests: whatever a program says, each record is either answered or still in its queue.
func FuzzRequests(f *testing.F) {
	for line := range wrongBatchLines {
		f.Add(line, true)
	}
	f.Add(`{"split": {"first": 0}, "next": 3}`+"\n"+`{"first": 4, "rows": [{}, null], "next": 9, "references": true, "values": true}`, false)
	f.Add(`{"done": [[1, null, "x"]], "computed": [2, 2]}`+"\n"+`{"part": {"path": "/p", "records": [2, 2, 0, 1], "rows": [0, 2, 2]}}`, true)
	f.Fuzz(func(t *testing.T, lines string, hasParts bool) {
		synctest.Test(t, func(t *testing.T) {
			s, queues := newPartSession(), []*Queue{new(fakeParts).newQueue(0, 3), new(fakeParts).newQueue(0, 300)}
			s.Draws = true
			if !hasParts {
				s.StagePart, queues[0].Parts, queues[1].Parts = nil, nil, nil
			}
			newScriptedProgram(t, s, queues...).say(`{"next": 4}` + "\n" + lines)
			s.Finish()
			for _, q := range queues {
				q.TakeBack("crash", true)
				if n := q.suspects.todo.count + q.lost.todo.count + q.fresh.todo.count; n != q.left {
					t.Errorf("%d records are queued, and %d have no answer", n, q.left)
				}
			}
		})
	})
}

// BenchmarkReferences is the session's time for records in batches of 256 and parts of 64 batches, without system calls.
func BenchmarkReferences(b *testing.B) {
	const n, batches = 256, 64
	s := newPartSession()
	s.Begin(new(fakeParts).newQueue(0, 1<<60))
	c := s.Accept(nil)
	var line []byte
	for b.Loop() {
		first := s.ids.next
		for i := range uint64(batches) {
			line = s.appendBatch(line[:0], ask{n: n, references: true})
			c.Serve(fmt.Appendf(line[:0], `{"computed": [%d, %d], "times": {"model": 0.01}}`, first+i*n, n))
		}
		c.Serve(fmt.Appendf(line[:0], `{"part": {"path": "/p", "records": [%d, %d]}}`, first, n*batches))
		s.AwaitParts()
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n*batches), "ns/record")
}
