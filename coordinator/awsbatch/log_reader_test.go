// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var allTimes = timeRange{0, endOfTime}

// fakeOutput is the output of an attempt on a worker.
type fakeOutput struct {
	stream *logStream
	data   [2][]byte
	notes  [2][]*volleyv1.LogTime
	// repeated, if set, is the size of a standard output that repeats data[0].
	repeated int64
	// err, if set, is the answer to every query.
	err error
}

// write adds to a side, with a note unless atMS is 0.
func (o *fakeOutput) write(side int, text string, atMS int64) {
	if o.data[side] = append(o.data[side], text...); atMS > 0 && text != "" {
		o.notes[side] = append(o.notes[side], &volleyv1.LogTime{Size: int64(len(o.data[side])), AtMs: atMS})
	}
}

func (o *fakeOutput) notedBefore(ms int64) (sizes *volleyv1.LogSizes, lastMS int64) {
	var n logPosition
	for side, notes := range o.notes {
		for _, note := range notes {
			if note.GetAtMs() < ms {
				n[side], lastMS = note.GetSize(), max(lastMS, note.GetAtMs())
			}
		}
	}
	return &volleyv1.LogSizes{Stdout: n[0], Stderr: n[1]}, lastMS
}

// fakeLogs answers queries of ReadLogs, and counts the bytes that it sends.
type fakeLogs struct {
	volleyv1.JobServiceClient

	outputs []*fakeOutput
	sent    int64
}

func (f *fakeLogs) start(atMS int64) *fakeOutput {
	n := uint64(len(f.outputs) + 1)
	f.outputs = append(f.outputs, &fakeOutput{stream: &logStream{name: fmt.Sprint(n), id: fmt.Sprint(n), job: n, attempt: 1, submittedAt: atMS, startedAt: atMS}})
	return f.outputs[n-1]
}

type oneExcerpt struct {
	grpc.ClientStream

	excerpt *volleyv1.LogExcerpt
}

func (r oneExcerpt) Recv() (*volleyv1.ReadLogsResponse, error) {
	return &volleyv1.ReadLogsResponse{Excerpt: r.excerpt}, nil
}

func (f *fakeLogs) ReadLogs(_ context.Context, r *volleyv1.ReadLogsRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[volleyv1.ReadLogsResponse], error) {
	o := f.outputs[slices.IndexFunc(f.outputs, func(o *fakeOutput) bool { return o.stream.id == r.GetJobId() })]
	if o.err != nil {
		return nil, o.err
	}
	q, x := r.GetQuery(), &volleyv1.LogExcerpt{}
	switch side := slices.Index(outputStreams[:], q.GetStream()); {
	case side < 0:
		x.Size = &volleyv1.LogSizes{Stdout: max(o.repeated, int64(len(o.data[0]))), Stderr: int64(len(o.data[1]))}
		x.Timed, x.LastMs = o.notedBefore(math.MaxInt64)
		for _, ms := range q.GetBeforeMs() {
			before, _ := o.notedBefore(ms)
			x.Before = append(x.Before, before)
		}
	case o.repeated > 0:
		n := int64(len(o.data[0]))
		x.Data, x.Times = bytes.Repeat(o.data[0], int(q.GetLength()/n+2))[q.GetOffset()%n:][:q.GetLength()], o.notes[0]
	default:
		x.Data, x.Times = o.data[side][q.GetOffset():][:q.GetLength()], o.notes[side]
	}
	f.sent += int64(len(x.GetData()))
	return oneExcerpt{excerpt: x}, nil
}

// page is GetLogEvents after the stream was found.
func (f *fakeLogs) page(t testing.TB, o *fakeOutput, times timeRange, limit int, token string) *getLogEventsResponse {
	t.Helper()
	from, backward, err := endOfLog, true, error(nil)
	if token != "" {
		if from, backward, err = parseStreamToken(token); err != nil {
			t.Fatal(err)
		}
	}
	r, err := openLog(t.Context(), f, o.stream, times)
	if err == nil {
		err = r.seek(t.Context(), from)
	}
	if err != nil {
		t.Fatal(err)
	}
	response, err := readPage(t.Context(), r, limit, backward, token)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

// readOn reads forward until it gets its token back, as Airflow does.
func (f *fakeLogs) readOn(t testing.TB, o *fakeOutput, times timeRange, limit int, token string) (events []outputLogEvent, next string) {
	t.Helper()
	for {
		r := f.page(t, o, times, limit, token)
		if events = append(events, r.Events...); r.NextForwardToken == token {
			return events, token
		}
		token = r.NextForwardToken
	}
}

func (f *fakeLogs) readBack(t testing.TB, o *fakeOutput, times timeRange, limit int) (events []outputLogEvent) {
	t.Helper()
	for token := ""; ; {
		r := f.page(t, o, times, limit, token)
		if events = append(r.Events, events...); r.NextBackwardToken == token {
			return events
		}
		token = r.NextBackwardToken
	}
}

var head = streamToken('f', logPosition{})

func messagesOf(events []outputLogEvent) (messages []string) {
	for _, e := range events {
		messages = append(messages, e.Message)
	}
	return messages
}

func TestLinesBecomeEvents(t *testing.T) {
	t.Parallel()
	f := &fakeLogs{}
	o := f.start(100)
	o.write(0, "one\ntw", 99) // the node's clock is behind
	o.write(1, "warning\r\n", 110)
	events, token := f.readOn(t, o, allTimes, 10, head)
	o.write(0, "o\n\n10%\r20%\nbad \xff\n", 120)
	o.write(1, "late\n", 0)
	o.write(0, "no newline", 0)
	more, token := f.readOn(t, o, allTimes, 1, token)
	o.stream.stoppedAt = 130
	last, _ := f.readOn(t, o, allTimes, 10, token)
	var got []string
	for _, part := range [][]outputLogEvent{events, more, last} {
		for _, e := range part {
			got = append(got, fmt.Sprint(e.Timestamp, " ", e.Message))
		}
		got = append(got, "|")
	}
	want := []string{"100 one", "110 warning", "|", "120 two", "120 ", "120 10%\r20%", "120 bad \uFFFD", "|", "129 no newline", "129 late", "|"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestEveryWayOfReadingAgrees compares following a stream with reading it later, in both directions and by time.
func TestEveryWayOfReadingAgrees(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(4, 12)) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := &fakeLogs{}
		o := f.start(10)
		letters := [2]string{"€", "e"}
		var followed []outputLogEvent
		token, now := head, int64(10)
		for step := range 30 {
			side, n := random.IntN(2), random.IntN(40)
			if seed%3 == 0 && step%10 == 0 {
				n = breakEvery - 20 + random.IntN(40)
			}
			now++
			o.write(side, strings.Repeat(letters[side], n)+strings.Repeat("\n", random.IntN(3)), now)
			if random.IntN(3) == 0 {
				var events []outputLogEvent
				events, token = f.readOn(t, o, allTimes, 7, token)
				followed = append(followed, events...)
			}
		}
		o.write(random.IntN(2), "\n", 0)
		o.stream.stoppedAt = now + 1 + int64(seed%2)
		events, _ := f.readOn(t, o, allTimes, 7, token)
		followed = append(followed, events...)

		text := strings.Join(messagesOf(followed), "")
		if want := bytes.Count(o.data[0], []byte("€")); strings.Count(text, "€") != want || strings.Count(text, "e") != bytes.Count(o.data[1], []byte("e")) || strings.ContainsRune(text, utf8.RuneError) {
			t.Errorf("seed %d: characters were lost, repeated or split", seed)
		}
		for i, e := range followed {
			if len(e.Message) > 2*breakEvery+utf8.UTFMax || i > 0 && e.Timestamp < followed[i-1].Timestamp {
				t.Errorf("seed %d: event %d has %d bytes at %d", seed, i, len(e.Message), e.Timestamp)
			}
		}
		from := 10 + random.Int64N(33)
		for _, times := range []timeRange{allTimes, {from, from + random.Int64N(20)}, {now, now + 2}, {now + 1, now + 9}, {20, 15}} {
			want := slices.DeleteFunc(slices.Clone(followed), func(e outputLogEvent) bool { return e.Timestamp < times.from || e.Timestamp >= times.to })
			if got, _ := f.readOn(t, o, times, 5, head); !slices.Equal(got, want) {
				t.Errorf("seed %d, %v: %d events forward, want %d", seed, times, len(got), len(want))
			}
			if got := f.readBack(t, o, times, 5); !slices.Equal(got, want) {
				t.Errorf("seed %d, %v: %d events backward, want %d", seed, times, len(got), len(want))
			}
		}
	}
}

func TestPageOfHugeLogReadsLittle(t *testing.T) {
	t.Parallel()
	const size = 1 << 30
	for name, line := range map[string]string{"short": "1234567\n", "long": strings.Repeat("x", 1023) + "\n", "endless": strings.Repeat("x", 1024)} {
		f := &fakeLogs{}
		o := f.start(1)
		o.data[0], o.repeated, o.stream.stoppedAt = []byte(line), size, 9
		o.notes[0] = []*volleyv1.LogTime{{Size: size / 2, AtMs: 2}}
		for way, read := range map[string]func() *getLogEventsResponse{
			"last":    func() *getLogEventsResponse { return f.page(t, o, allTimes, maxPageEvents, "") },
			"by time": func() *getLogEventsResponse { return f.page(t, o, timeRange{3, 10}, maxPageEvents, head) },
		} {
			f.sent = 0
			events, n := read().Events, 0
			for _, e := range events {
				n += len(e.Message) + eventOverhead
			}
			if n > maxPageBytes || len(events) < maxPageEvents && n < maxPageBytes*3/4 || f.sent > 3*int64(n) {
				t.Errorf("%s lines, %s: %d events of %d bytes, for which %d bytes were read", name, way, len(events), n, f.sent)
			}
		}
	}
}

// TestTailShowsEachLineOnce follows several streams as `aws logs tail --follow` does: it goes on from the
// latest timestamp, and remembers only the ids of that one. A search backward then gives the reverse.
func TestTailShowsEachLineOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(4, 10)) {
		random := rand.New(rand.NewPCG(seed, 1))
		f := &fakeLogs{}
		var written, shown []string
		var latest int64
		seen := map[string]bool{}
		poll := func(settled int64) {
			for _, e := range f.search(t, newLogSearch(timeRange{latest, settled}, false), "", 1+random.IntN(5)) {
				if e.Timestamp != latest {
					latest = e.Timestamp
					clear(seen)
				}
				if !seen[e.EventID] {
					seen[e.EventID], shown = true, append(shown, e.Message)
				}
			}
		}
		for now := int64(1); now < 40; now++ {
			if now%4 == 1 {
				f.start(now)
			}
			for _, o := range f.outputs {
				if !o.stream.isRunning() {
					continue
				}
				at := now
				if random.IntN(8) == 0 {
					at, o.stream.stoppedAt = 0, now+1
				}
				for side := range 2 {
					lines := ""
					for range random.IntN(3) {
						written = append(written, fmt.Sprint("line ", len(written)))
						lines += written[len(written)-1] + "\n"
					}
					o.write(side, lines, at)
				}
			}
			if random.IntN(3) == 0 {
				poll(now)
			}
		}
		poll(endOfTime)
		for _, times := range []timeRange{allTimes, {10, 30}, {20, 21}} {
			want := f.search(t, newLogSearch(times, false), "", maxPageEvents)
			slices.Reverse(want)
			if got := f.search(t, newLogSearch(times, true), "", 1+random.IntN(5)); !slices.Equal(got, want) {
				t.Errorf("seed %d, %v: backward %q, want %q", seed, times, messagesOf(got), messagesOf(want))
			}
		}
		if !slices.Equal(slices.Sorted(slices.Values(shown)), slices.Sorted(slices.Values(written))) {
			t.Errorf("seed %d: %d lines were written and %d shown", seed, len(written), len(shown))
		}
	}
}

func TestFilterPatterns(t *testing.T) {
	t.Parallel()
	messages := []string{"ERROR disk full", "ERROR retrying", "WARN disk", `say "hi" {x}`}
	for pattern, want := range map[string]string{
		``: "0123", `" "`: "0123", `ERROR`: "01", `error`: "", `ERROR disk`: "0", `"disk full"`: "0", `?WARN ?retrying`: "12",
		`ERROR -retrying`: "0", `-"disk full" -WARN`: "13", `?WARN ERROR`: "01", `"\"hi\" {"`: "3",
		`{ $.a = 1 }`: "refused", `[a, b]`: "refused", `%ERR.R%`: "refused", `"open`: "refused", `ERR*`: "refused", `- x`: "refused", `?`: "refused",
	} {
		got := "refused"
		if p, err := parseFilterPattern(pattern); err == nil {
			got = ""
			for i, m := range messages {
				if p.matches(m) {
					got += fmt.Sprint(i)
				}
			}
		}
		if got != want {
			t.Errorf("pattern %s: %q, want %q", pattern, got, want)
		}
	}
}

func TestLogStreamNames(t *testing.T) {
	t.Parallel()
	call := &Call{JobPrefix: "01234567-89ab-4cde-8f01-"}
	const uuid = "01234567-89ab-4cde-8f01-000000000017"
	for _, c := range []struct {
		job              *volleyv1.Job
		prefix, id, want string
		attempt          uint32
	}{
		{&volleyv1.Job{Definition: "def:3", Name: "j"}, "", "17", "def/default/" + uuid, 1},
		{&volleyv1.Job{Definition: "def:3"}, "team/a", "17:3", "team/a/default/" + uuid + "-child3-attempt2", 2},
		{&volleyv1.Job{Name: "a:b*"}, "", "17#0", "a_b_/default/" + uuid + "-node0", 1},
	} {
		name := logStreamName(call, c.job, map[string]string{"awslogs-stream-prefix": c.prefix}, c.id, c.attempt)
		if id, attempt, ok := parseLogStreamName(call, name); name != c.want || !ok || id != c.id || attempt != c.attempt {
			t.Errorf("%s, want %s; it reads back as %s, attempt %d, %t", name, c.want, id, attempt, ok)
		}
	}
	for _, name := range []string{"", "x/" + uuid + ":3", uuid + "-attempt1", uuid + "-attempt", uuid + "-childx", "f" + uuid[1:]} {
		if _, _, ok := parseLogStreamName(call, name); ok {
			t.Errorf("%q is taken for a stream", name)
		}
	}
}
