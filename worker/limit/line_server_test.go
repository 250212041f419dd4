// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bufio"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// talk is a task's end of a socket that Lines serves.
type talk struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
	done chan struct{} // everything is released
}

func newTalk(t *testing.T, who Requester) *talk {
	t.Helper()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		conn, err := l.Accept()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		lines := NewLineServer(who, func(b []byte) bool {
			_, err := conn.Write(b)
			return err == nil
		})
		defer lines.Close()
		for in, more := bufio.NewScanner(conn), true; more; {
			more = in.Scan() && lines.Serve(in.Bytes())
		}
	}()
	conn, err := net.Dial("unix", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	x := &talk{t: t, conn: conn, in: bufio.NewReader(conn), done: done}
	t.Cleanup(func() {
		x.close()
		_ = l.Close()
	})
	return x
}

// close waits until what was taken is released.
func (x *talk) close() {
	_ = x.conn.Close() // again does nothing
	<-x.done
}

func (x *talk) say(line string) {
	x.t.Helper()
	if _, err := fmt.Fprintln(x.conn, line); err != nil {
		x.t.Fatal(err)
	}
}

func (x *talk) want(line string) {
	x.t.Helper()
	got, err := x.in.ReadString('\n')
	if err != nil {
		x.t.Fatalf("no answer, want %s: %v", line, err)
	}
	if diff := cmp.Diff(line, strings.TrimSuffix(got, "\n")); diff != "" {
		x.t.Error(diff)
	}
}

func TestLines(t *testing.T) {
	t.Parallel()
	f := &fakeTaker{slots: true, late: 2, ending: 1, asked: make(chan Request, 9), refuse: map[string]string{"gone": "no limit gone"}}
	x := newTalk(t, Requester{Taker: f, Job: 3, Priority: -2})
	x.say(`{"acquire": {"limit": "hub-api", "tokens": 1800, "bytes": 5}}`)
	x.want(`{"permit":1,"good_ms":250,"tokens":{"hub-api":4}}`) // two were late, and one nearly
	want := Request{Named: true, Job: 3, Priority: -2, Limits: []*volleyv1.LimitUse{{Name: "hub-api", Costs: []*volleyv1.Cost{
		{Dimension: "bytes", Amount: 5}, {Dimension: "tokens", Amount: 1800},
	}}}}
	if diff := cmp.Diff(want, <-f.asked, protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
	x.say(`{"id": "b", "acquire": {"limits": ["hub-api", {"limit": "mail", "tokens": 1}]}}`)
	x.want(`{"id":"b","permit":2,"good_ms":250,"tokens":{"hub-api":5}}`)
	x.say(`{"id": [3], "acquire": {"limit": "gone"}}`)
	x.want(`{"id":[3],"error":"no limit gone"}`)
	// Once more does nothing; its answer would come before the next one.
	x.say(`{"release": 1}`)
	x.say(`{"release": 1}`)
	x.say(`{"id": 9, "release": 3}`)
	x.want(`{"id":9,"error":"release: this connection has no permit 3"}`)
	if _, used, held := f.counts(); used != 3 || held != 1 {
		t.Errorf("%d used and %d held, want 3 and 1", used, held)
	}
	f.mu.Lock()
	close(f.lost[len(f.lost)-1])
	f.mu.Unlock()
	x.want(`{"id":"b","lost":2}`)
	x.close()
	if _, _, held := f.counts(); held != 0 {
		t.Errorf("%d permits outlive their connection", held)
	}
}

// TestLinesOrder: who waits does not hold up others, and ends with the connection.
func TestLinesOrder(t *testing.T) {
	t.Parallel()
	f := &fakeTaker{gate: make(chan struct{}), asked: make(chan Request), refuse: map[string]string{"gone": "gone"}}
	x := newTalk(t, Requester{Taker: f})
	x.say(`{"id": 1, "acquire": {"limit": "a"}}`)
	<-f.asked
	x.say(`{"id": 2, "acquire": {"limit": "gone"}}`)
	<-f.asked
	x.want(`{"id":2,"error":"gone"}`)
	f.gate <- struct{}{}
	x.want(`{"id":1,"permit":1,"good_ms":250}`)
	if _, _, held := f.counts(); held != 0 {
		t.Error("a permit without a slot is held after its use")
	}
	x.say(`{"acquire": {"limit": "a"}}`)
	<-f.asked
	x.close()
	if taken, _, _ := f.counts(); taken != 1 {
		t.Errorf("%d permits taken, want 1", taken)
	}
}

func TestLinesReport(t *testing.T) {
	t.Parallel()
	f := &fakeTaker{told: make(chan struct{}, 9)}
	x := newTalk(t, Requester{Taker: f})
	x.say(`{"acquire": {"limits": ["a", "b"]}}`)
	x.want(`{"permit":1,"good_ms":250}`)
	x.say(`{"release": 1}`)
	x.say(`{"report": {"permit": 1, "status": 429, "retry_after": "30"}}`)
	x.say(`{"report": {"limit": "c", "status": 200, "tokens": 7}}`)
	x.say(`{"report": {"limit": "c", "status": 503, "retry_after": 1.5}}`)
	x.say(`{"id": 4, "report": {"permit": 2, "status": 429}}`)
	x.want(`{"id":4,"error":"report: this connection has no permit 2, or it ended too long ago: name the limit"}`)
	for range 4 {
		<-f.told
	}
	hold := Signal{Refused: true, Hold: 30 * time.Second}
	want := map[string][]Signal{"a": {hold}, "b": {hold}, "c": {
		{More: []*volleyv1.Cost{{Dimension: "tokens", Amount: 7}}}, {Refused: true, Hold: 1500 * time.Millisecond},
	}}
	if diff := cmp.Diff(want, f.signals, protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
}

// TestLinesKey: of a limit that is per key, a permit is for one of them,
// and what is reported of it too.
func TestLinesKey(t *testing.T) {
	t.Parallel()
	f := &fakeTaker{asked: make(chan Request, 9), told: make(chan struct{}, 9)}
	x := newTalk(t, Requester{Taker: f})
	x.say(`{"acquire": {"limits": [{"limit": "web", "key": "a.example", "tokens": 2}, "all"]}}`)
	x.want(`{"permit":1,"good_ms":250}`)
	want := Request{Named: true, Limits: []*volleyv1.LimitUse{{Name: "web", Key: "a.example", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 2}}}, {Name: "all"}}}
	if diff := cmp.Diff(want, <-f.asked, protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
	x.say(`{"report": {"permit": 1, "status": 429}}`)
	x.say(`{"report": {"limit": "web", "key": "b.example", "status": 429}}`)
	for range 3 {
		<-f.told
	}
	signals := map[string][]Signal{"web": {{Refused: true, Key: "a.example", Less: []*volleyv1.Cost{{Dimension: "tokens", Amount: 2}}}, {Refused: true, Key: "b.example"}}, "all": {{Refused: true}}}
	if diff := cmp.Diff(signals, f.signals, protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
}

// TestLinesUsed: what a permit has really cost can be said once.
func TestLinesUsed(t *testing.T) {
	t.Parallel()
	f := &fakeTaker{told: make(chan struct{}, 9)}
	x := newTalk(t, Requester{Taker: f})
	x.say(`{"acquire": {"limit": "llm", "tokens": 1800, "bytes": 10}}`)
	x.want(`{"permit":1,"good_ms":250}`)
	x.say(`{"report": {"permit": 1, "used": {"tokens": 350, "bytes": 12}}}`)
	x.say(`{"report": {"permit": 1, "used": {"tokens": 350}}}`)
	x.want(`{"error":"report: the usage of permit 1 was already reported"}`)
	x.say(`{"report": {"permit": 1, "status": 429}}`)
	<-f.told
	<-f.told
	want := map[string][]Signal{"llm": {{
		More: []*volleyv1.Cost{{Dimension: "bytes", Amount: 2}}, Less: []*volleyv1.Cost{{Dimension: "tokens", Amount: 1450}},
	}, {Refused: true}}}
	if diff := cmp.Diff(want, f.signals, protocmp.Transform()); diff != "" || len(f.about) != 1 {
		t.Errorf("of %d permits: %s", len(f.about), diff)
	}
}

func TestLinesWithoutLimits(t *testing.T) {
	t.Parallel()
	x := newTalk(t, Requester{})
	x.say(`{"id": 1, "acquire": {"limit": "a"}}`)
	x.want(`{"id":1,"error":"this worker has no limits"}`)
	x.say(`{"report": {"limit": "a", "status": 429}}`)
	x.want(`{"error":"this worker has no limits"}`)
}

func TestBadLines(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"acquire"`:  "not a JSON object",
		`["acquire"]`: "not a JSON object",
		`{"acquire": {"limit": "a"}, "release": 1}`:         "2 keys",
		`{"acquire": {"limit": "a"}, "metrics": {}}`:        "2 keys",
		`{"acquire": "a"}`:                                  "is not an object",
		`{"acquire": {}}`:                                   `"limit" is missing`,
		`{"acquire": {"limit": 3}}`:                         `"limit" is missing or not a string`,
		`{"acquire": {"limit": "a", "tokens": 1.5}}`:        `cost "tokens": 1.5 is not a non-negative integer`,
		`{"acquire": {"limit": "a", "tokens": -1}}`:         "not a non-negative integer",
		`{"acquire": {"limit": "a", "requests": 2}}`:        "every permit costs one",
		`{"acquire": {"limits": []}}`:                       "1 to 8",
		`{"acquire": {"limits": ["a"], "tokens": 5}}`:       "allows no other keys",
		`{"acquire": {"limits": ["a", 4]}}`:                 "limits[1]",
		`{"acquire": {"limits": ["a", "a"]}}`:               "named twice",
		`{"acquire": {"limit": "a", "key": 5}}`:             "key: 5 is not a string",
		`{"acquire": {"limit": "a", "key": ""}}`:            "is not a string of 1 to 253 characters",
		`{"report": {"permit": 1, "key": "b"}}`:             `"key" needs "limit"`,
		`{"report": {"limit": "a", "used": {"tokens": 5}}}`: `give "permit"`,
		`{"report": {"permit": 1, "used": 5}}`:              "used: 5 is not an object",
		`{"report": {"permit": 1, "used": {"tokens": -5}}}`: "not a non-negative integer",
		`{"release": 0}`:                                    "not the number of a permit",
		`{"release": "1"}`:                                  "not the number of a permit",
		`{"report": {"status": 429}}`:                       `"permit" or "limit" is required`,
		`{"report": {"limit": "a", "retry_after": "x"}}`:    "not a plausible number of seconds or HTTP date",
		`{"report": {"limit": "a", "status": "too many"}}`:  "status",
	} {
		if !IsPermitLine([]byte(text)) {
			t.Errorf("%s is not taken for a line about permits", text)
		}
		if _, err := parseLine([]byte(text), time.Now()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	for _, text := range []string{`{"metrics": {"acquire": 3}}`, `{"result": {"x": "\"release\""}}`, `nonsense`, `{}`} {
		if IsPermitLine([]byte(text)) {
			t.Errorf("%s is taken for a line about permits", text)
		}
	}
}

func FuzzParseLine(f *testing.F) {
	for _, text := range []string{
		`{"id": 1, "acquire": {"limit": "hub-api", "tokens": 1800}}`, `{"acquire": {"limits": ["a", {"limit": "b", "x": 1}]}}`,
		`{"release": 7}`, `{"report": {"permit": 7, "status": 429, "retry_after": "Wed, 21 Oct 2015 07:28:00 GMT", "tokens": 3}}`,
		`{"acquire": null}`, `{"report": {"limit": "a", "retry_after": "NaN"}}`,
	} {
		f.Add([]byte(text))
	}
	now := time.Unix(1.4e9, 0)
	f.Fuzz(func(t *testing.T, text []byte) {
		l, err := parseLine(text, now)
		if err != nil {
			return
		}
		if !IsPermitLine(text) {
			t.Errorf("%q is read, and not asked for", text)
		}
		said := 0
		if len(l.acquire) > 0 {
			said++
		}
		if l.release > 0 {
			said++
		}
		if r := l.report; r != nil {
			said++
			if r.signal.Hold < 0 || r.signal.Hold > maxHold || r.permit == 0 && r.limit == "" {
				t.Errorf("%q: %+v", text, r)
			}
		}
		if said != 1 {
			t.Errorf("%q has %d requests", text, said)
		}
	})
}
