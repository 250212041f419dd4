// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/sharding"
)

// fakeRecords are {"n":offset}, and note what becomes of them.
type fakeRecords struct {
	padding    string
	unreadable map[uint64]error
	unflushed  []string
	flushed    []string
}

func (f *fakeRecords) AppendRecord(dst []byte, offset uint64) ([]byte, error) {
	return fmt.Appendf(dst, `{"n":%d%s}`, offset, f.padding), f.unreadable[offset]
}

func (f *fakeRecords) Done(offset uint64, row []byte) {
	f.unflushed = append(f.unflushed, fmt.Sprintf("%d %.30s", offset, row))
}

func (f *fakeRecords) Fail(offset uint64, message string) {
	f.unflushed = append(f.unflushed, fmt.Sprintf("%d failed: %s", offset, message))
}

func (f *fakeRecords) Flush() error {
	f.flushed, f.unflushed = append(f.flushed, f.unflushed...), nil
	return nil
}

// program is the other end of a connection.
type program struct {
	t       testing.TB
	session *Session
	conn    net.Conn
	lines   *bufio.Reader
}

func connect(t testing.TB, s *Session) *program {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	var ends [2]net.Conn
	for i, fd := range fds {
		f := os.NewFile(uintptr(fd), "")
		if ends[i], err = net.FileConn(f); err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	c, served := s.Accept(ends[0]), make(chan struct{})
	go func() {
		defer close(served)
		defer c.Close()
		lines := bufio.NewScanner(c)
		for lines.Buffer(nil, MaxLine); lines.Scan(); {
			_ = c.Serve(lines.Bytes()) || c.Reject(lines.Bytes())
		}
	}()
	t.Cleanup(func() {
		ends[1].Close()
		<-served
	})
	return &program{t, s, ends[1], bufio.NewReader(ends[1])}
}

// begin gives a queue to a new process.
func begin(t *testing.T, q *Queue) *program {
	t.Helper()
	s := NewSession()
	s.Begin(q)
	return connect(t, s)
}

func (p *program) say(line string) {
	p.t.Helper()
	if _, err := io.WriteString(p.conn, line+"\n"); err != nil {
		p.t.Fatal(err)
	}
}

func (p *program) read() string {
	p.t.Helper()
	line, err := p.lines.ReadString('\n')
	if err != nil {
		p.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

func (p *program) want(line string) {
	p.t.Helper()
	if got := p.read(); got != line {
		p.t.Fatalf("the worker says %s, want %s", got, line)
	}
}

// finish waits until the queue has ended.
func (p *program) finish() {
	for !p.session.Status().Ended {
		<-p.session.Changed()
	}
	p.session.Finish()
}

func wantFlushed(t *testing.T, s *Session, f *fakeRecords, want ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if diff := cmp.Diff(want, f.flushed); diff != "" {
		t.Errorf("flushed (-want +got):\n%s", diff)
	}
}

func TestProgramServesTwoTasks(t *testing.T) {
	t.Parallel()
	f := &fakeRecords{unreadable: map[uint64]error{6: &RecordError{errors.New("it has vanished")}}}
	q := NewQueue(f, []sharding.Run{{First: 0, Count: 2}, {First: 4, Count: 4}}, 10, false)
	p := begin(t, q)
	p.say(`{"next": 3}`)
	p.want(`{"first":10,"records":[{"n":0},{"n":1},{"n":4}]}`)
	p.say(`{"next": 1, "done": [[12, {"loss": NaN, "s": "NaN"}], [10, null]]}`)
	p.want(`{"first":13,"records":[{"n":5}]}`)
	wantFlushed(t, p.session, f, "6 failed: it has vanished", `4 {"loss": null, "s": "NaN"}`, "0 ")

	other := connect(t, p.session)
	other.say(`{"next": 9}` + "\n" + `{"next": 1}`)
	other.want(`{"first":14,"records":[{"n":7}]}`)
	other.say(`{"done": [[11, null, {"type": "KeyError", "message": "x", "trace": "…"}], [13, {"error": "bad"}], [14, {"error": ""}, null]]}`)
	p.finish()
	if diff := cmp.Diff([]string{"1 failed: KeyError: x", "5 failed: bad", `7 {"error": ""}`}, f.flushed[3:]); diff != "" {
		t.Errorf("flushed (-want +got):\n%s", diff)
	}

	p.session.Begin(NewQueue(&fakeRecords{}, []sharding.Run{{Count: 1}}, q.NextID(), true))
	other.want(`{"first":15,"records":[{"n":0}]}`)
	other.say(`{"done": [[15, {}]], "next": 1}`)
	p.finish()
	p.session.End()
	other.want(`{"end":true}`)
}

func TestRowsOfWholeBatches(t *testing.T) {
	t.Parallel()
	f := &fakeRecords{unreadable: map[uint64]error{4: &RecordError{errors.New("gone")}}}
	p := begin(t, NewQueue(f, []sharding.Run{{First: 1, Count: 1}, {First: 3, Count: 3}, {First: 70, Count: 2}}, 63, false))
	p.say(`{"next": 3}` + "\n" + `{"next": 3}`)
	p.want(`{"first":63,"records":[{"n":1},{"n":3},{"n":5}]}`)
	p.want(`{"first":66,"records":[{"n":70},{"n":71}]}`)
	p.say(`{"rows": [{"a": NaN}, null], "first": 66}`)
	p.say(`{"first": 63, "rows": [{"a": 1}, {"error": "why"}, {"a": 5}]}`)
	p.finish()
	wantFlushed(t, p.session, f, "4 failed: gone", `70 {"a": null}`, "71 ", `1 {"a": 1}`, "3 failed: why", `5 {"a": 5}`)
}

// A program that leaves a record out would give the later rows to the wrong records.
func TestNoRowCountsUnlessTheBatchIsWhole(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`{"first": 0, "rows": [{}, {}]}`:                 "has 2 for a batch of 3",
		`{"first": 1, "rows": [{}, {}]}`:                 "holds no batch",
		`{"first": 0, "rows": [{}, {}, {}, {}, {}, {}]}`: "has 6 for a batch of 3",
	} {
		f := &fakeRecords{}
		p := begin(t, NewQueue(f, []sharding.Run{{Count: 6}}, 0, false))
		p.say(`{"next": 3}` + "\n" + `{"next": 3}`)
		p.read()
		p.read()
		p.say(line)
		if got := p.read(); !strings.Contains(got, want) {
			t.Errorf("%s: the worker says %s, want %q", line, got, want)
		}
		p.session.Finish()
		wantFlushed(t, p.session, f)
	}
}

func TestRowsThatRepeatAnIdentifier(t *testing.T) {
	t.Parallel()
	for rows, want := range map[string]string{
		`{"id": "2"}, {"x": {"id": 9}, "id": 3}, {"id": 4.0}`: "",
		`{"path": "out"}, {"path": "out"}, null`:              "",
		`{"id": "2"}, {"error": "why"}, {}`:                   "",
		`{"id": "2"}, {"id": "4"}, {"id": "3"}`:               `with id "3" has id "4"`,
		`null, {"error": "why"}, {"id": 2}`:                   `with id "4" has id 2`,
	} {
		f := &fakeRecords{}
		q := NewQueue(namedRecords{f}, []sharding.Run{{Count: 8}}, 0, false)
		p := begin(t, q)
		for _, ask := range []string{`{"next": 2}`, `{"next": 3}`, `{"next": 3}`} {
			p.say(ask)
			p.read()
		}
		p.say(`{"first": 2, "rows": [` + rows + `]}` + "\n" + `{"unknown": 1}`)
		got := p.read()
		p.session.mu.Lock()
		kept := len(p.session.batchOrder.held)
		p.session.mu.Unlock()
		p.session.Finish()
		if err := p.session.Status().Wrong; want == "" {
			if errors.Is(err, ErrRowOrder) || len(f.flushed) != 3 || kept != 2 {
				t.Errorf("%s: %s; flushed %q, %d batches kept", rows, got, f.flushed, kept)
			}
		} else if !errors.Is(err, ErrRowOrder) || !strings.Contains(err.Error(), want) || len(f.flushed) > 0 {
			t.Errorf("%s: %v, want %s; flushed %q", rows, err, want, f.flushed)
		}
	}
}

// namedRecords have their offsets as ids.
type namedRecords struct{ *fakeRecords }

func (namedRecords) AppendRecord(dst []byte, offset uint64) ([]byte, error) {
	return fmt.Appendf(dst, `{"path":"in","id":"%d"}`, offset), nil
}

// Both sides write more than the socket holds before they read.
func TestLongLinesInBothDirections(t *testing.T) {
	t.Parallel()
	padding := `,"text":"` + strings.Repeat("x", 600<<10) + `"`
	f := &fakeRecords{padding: padding}
	p := begin(t, NewQueue(f, []sharding.Run{{Count: 4}}, 0, false))
	p.say(`{"next": 2}` + "\n" + `{"next": 2}`)
	for id := 0; id < 4; id += 2 {
		p.want(fmt.Sprintf(`{"first":%d,"records":[{"n":%[1]d%[3]s},{"n":%[2]d%[3]s}]}`, id, id+1, padding))
		p.say(fmt.Sprintf(`{"done": [[%d, {"a":1%[3]s}], [%[2]d, {"a":2%[3]s}]]}`, id, id+1, padding))
	}
	if p.finish(); len(f.flushed) != 4 {
		t.Errorf("flushed: %q", f.flushed)
	}
}

func TestWrongLines(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`{"next": 0}`:                                   `want the number of records for "next", 1 or more, at byte 10`,
		`{"next": "5"}`:                                 `want the number of records`,
		`{"next": 1.5}`:                                 `want the number of records`,
		`{"next": 1} {"next": 1}`:                       `want the end of the line at byte 13`,
		`{"Next": 1}`:                                   `unknown key "Next"; want "next", "first", "rows", "done"`,
		`{"next": 1, "row": []}`:                        `unknown key "row" beside`,
		`{"rows": [{}]}`:                                `"first" and "rows" belong on one line`,
		`{"first": 0, "next": 1}`:                       `"first" and "rows" belong on one line`,
		`{"first": "0", "rows": [{}]}`:                  `want the number that came as "first" at byte 11`,
		`{"first": 0, "rows": {}}`:                      `want a list for "rows"`,
		`{"first": 0, "rows": [[0, {}]]}`:               `want a row, which is an object or null, at byte 23`,
		`{"first": 0, "rows": []}`:                      `"rows" has 0 for a batch of 1`,
		`{"first": 0, "rows": [{}, {}]}`:                `"rows" has 2 for a batch of 1`,
		`{"first": 1, "rows": [{}]}`:                    `holds no batch whose "first" is 1`,
		`{"first": 0, "rows": [{}], "done": [[0, {}]]}`: `does not hold a record with the id 0`,
		`{"metrics": {}, "next": 1}`:                    `"next" shares its line only with`,
		`{'next': 1}`:                                   `want a key in double quotes at byte 2`,
		`next`:                                          `want a JSON object at byte 1`,
		`{}`:                                            `an empty object`,
		`{"done": {"0": {}}}`:                           `want a list for "done"`,
		`{"done": [0, {}]}`:                             `want [id, row] or [id, null, error] at byte 11`,
		`{"done": [["0", {}]]}`:                         `want the id of a record`,
		`{"done": [[0, "cat"]]}`:                        `want a row, which is an object or null, at byte 15`,
		`{"done": [[0, {"a": True}]]}`:                  `want a value of JSON at byte 21`,
		`{"done": [[0, {"a": 1`:                         `but the line ends after 21 bytes`,
		"{\"done\": [[0, {\"\xe9\": 1}]]}":              `want UTF-8 at byte 17`,
		`{"done": [[1, {}]]}`:                           `does not hold a record with the id 1`,
		`{"done": [[0, {}], [0, {}]]}`:                  `does not hold a record with the id 0`,
	} {
		t.Run(line, func(t *testing.T) {
			p := begin(t, NewQueue(&fakeRecords{}, []sharding.Run{{Count: 2}}, 0, false))
			p.say(`{"next": 1}`)
			p.read()
			p.say(line)
			var got struct{ Error string }
			if err := json.Unmarshal([]byte(p.read()), &got); err != nil || !strings.Contains(got.Error, want) {
				t.Errorf("the error is %q, want one with %q (%v)", got.Error, want, err)
			}
			if p.session.Status().Wrong == nil {
				t.Error("the program is not to be stopped")
			}
		})
	}
}

// runCrashing serves a queue with processes that take batches of 4, and crash before they answer one with a bad
// record. It returns the batches of each process.
func runCrashing(t *testing.T, q *Queue, isBad func(id uint64) bool) (processes []string, broken bool) {
	t.Helper()
	for !q.IsComplete() && !broken {
		var batches [][]uint64
		s := NewSession()
		s.Begin(q)
		for crashed := false; !crashed && !q.IsComplete(); {
			var ids []uint64
			firstID := s.ids.next
			s.appendBatch(nil, ask{n: 4})
			for _, it := range s.items {
				ids, crashed = append(ids, it.offset), crashed || isBad(it.offset)
			}
			batches = append(batches, ids)
			for i := 0; i < len(ids) && !crashed; i++ {
				if err := s.acceptAnswer(&answer{id: firstID + uint64(i)}); err != nil {
					t.Fatal(err)
				}
			}
			if len(s.fresh) > 0 {
				s.gather(s.fresh, ask{n: 4})
			}
		}
		s.Finish()
		processes, broken = append(processes, fmt.Sprint(batches)), q.TakeBack("exit code 9", true)
	}
	return processes, broken
}

func TestBadRecordCostsTwoStarts(t *testing.T) {
	t.Parallel()
	f := &fakeRecords{}
	processes, broken := runCrashing(t, NewQueue(f, []sharding.Run{{Count: 10}}, 0, false), func(id uint64) bool { return id == 6 })
	if diff := cmp.Diff([]string{"[[0 1 2 3] [4 5 6 7]]", "[[4] [5] [6]]", "[[7] [8 9]]"}, processes); diff != "" || broken {
		t.Errorf("broken: %v; batches (-want +got):\n%s", broken, diff)
	}
	if got, want := strings.Join(f.flushed, ","), "0 ,1 ,2 ,3 ,4 ,5 ,6 failed: exit code 9,7 ,8 ,9 "; got != want {
		t.Errorf("flushed %q, want %q", got, want)
	}
}

func TestBrokenProgram(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		records        uint64
		hasWorked      bool
		starts, failed int
		broken         bool
	}{
		{records: 1000, starts: 5, broken: true},
		{records: 4, starts: 5, failed: 4},
		{records: 2, starts: 3, failed: 2},
		{records: 5, hasWorked: true, starts: 7, failed: 5},
		{records: 1000, hasWorked: true, starts: 62, failed: 49, broken: true},
	} {
		f := &fakeRecords{}
		processes, broken := runCrashing(t, NewQueue(f, []sharding.Run{{Count: tt.records}}, 0, tt.hasWorked), func(uint64) bool { return true })
		if len(processes) != tt.starts || len(f.flushed) != tt.failed || broken != tt.broken {
			t.Errorf("%+v: %d starts, %d failed, broken: %v", tt, len(processes), len(f.flushed), broken)
		}
	}
}

// TestBadNeighboursCostOnlyThemselves: however many there are, they do not make the program count as broken.
func TestBadNeighboursCostOnlyThemselves(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		records uint64
		isBad   func(offset uint64) bool
	}{
		"the first three":      {100, func(n uint64) bool { return n < 3 }},
		"all but the last":     {7, func(n uint64) bool { return n < 6 }},
		"within one batch":     {4, func(n uint64) bool { return n < 3 }},
		"the first and last":   {100, func(n uint64) bool { return n < 9 || n > 90 }},
		"many after good ones": {300, func(n uint64) bool { return n >= 10 && n < 200 }},
	} {
		f := &fakeRecords{}
		_, broken := runCrashing(t, NewQueue(f, []sharding.Run{{Count: tt.records}}, 0, false), tt.isBad)
		var want []string
		for n := range tt.records {
			if want = append(want, fmt.Sprintf("%d ", n)); tt.isBad(n) {
				want[n] += "failed: exit code 9"
			}
		}
		slices.Sort(want)
		if diff := cmp.Diff(want, slices.Sorted(slices.Values(f.flushed))); diff != "" || broken {
			t.Errorf("%s: broken: %v; records (-want +got):\n%s", name, broken, diff)
		}
	}
}

func TestSuccessInAnotherSlotCounts(t *testing.T) {
	t.Parallel()
	var worked atomic.Bool
	f := &fakeRecords{}
	bad, good := NewQueue(f, []sharding.Run{{Count: 10}}, 0, false), NewQueue(&fakeRecords{}, []sharding.Run{{Count: 1}}, 0, false)
	bad.Worked, good.Worked = &worked, &worked
	runCrashing(t, good, func(uint64) bool { return false })
	if _, broken := runCrashing(t, bad, func(uint64) bool { return true }); broken || len(f.flushed) != 10 {
		t.Errorf("broken: %v; records: %q", broken, f.flushed)
	}
}

// FuzzRow: the scanner accepts what encoding/json does, and what it passes on is valid.
func FuzzRow(f *testing.F) {
	for _, seed := range []string{`{}`, `{"a": [1, -0.5e+3, "\u00e9\n", null, true, {"é": {}}]}`, `{"a": 01}`, `{"a": [NaN, -Infinity]}`, `{"a": "\x"}`, `{"a": 1,}`, `{"a": -}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		var s scanner
		if s.reset(line); s.Peek() != '{' {
			return
		}
		row, _, ok := s.row()
		switch ok = ok && s.atEnd(); {
		case ok && !json.Valid(row):
			t.Errorf("%q is passed on as %q", line, row)
		case !ok && json.Valid(line) && s.Want != "UTF-8" && s.Want != "less nesting":
			t.Errorf("%q is refused: %v", line, s.err())
		}
	})
}

// sameRecords cost next to nothing.
type sameRecords []byte

func (r sameRecords) AppendRecord(dst []byte, _ uint64) ([]byte, error) {
	return append(dst, r...), nil
}
func (sameRecords) Done(uint64, []byte) {}
func (sameRecords) Fail(uint64, string) {}
func (sameRecords) Flush() error        { return nil }

// BenchmarkBatch is the worker's time for a batch of 256 records, without system calls.
func BenchmarkBatch(b *testing.B) {
	const n = 256
	done := []byte(`{"first": 0, "rows": [` + strings.Repeat(`{"label": "cat", "score": 0.93}, `, n-1) + `null], "next": 256}`)
	all := []sharding.Run{{Count: 1 << 60}}
	q := NewQueue(sameRecords(`{"text":"`+strings.Repeat("x", 100)+`"}`), all, 0, false)
	q.LacksErrorColumn = true
	s := NewSession()
	s.Begin(q)
	var r request
	var batch []byte
	b.ReportAllocs()
	for b.Loop() {
		firstID := s.ids.next
		batch = s.appendBatch(batch[:0], ask{n: n})
		if _, err := r.parse(done); err != nil {
			b.Fatal(err)
		}
		r.first = firstID
		if err := s.acceptAnswers(nil, &r); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/record")
}
