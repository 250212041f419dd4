// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	answerTime = 10 * time.Second
	putTime    = 100 * time.Millisecond
)

// bench is a keeper between a slow server and a coordinator that gives its one answer to every caller.
type bench struct {
	grpc.ClientConnInterface
	t       *testing.T
	keeper  Keeper
	request Request
	agent   string
	header  http.Header
	format  string // of a body, with the number of the request

	mu      sync.Mutex
	sent    int
	notKept uint64
	sealed  []byte
	putAt   time.Time
	putErr  error
	try     uint64
}

func withBench(t *testing.T, kind Kind, test func(*bench)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &bench{t: t, header: http.Header{"Content-Type": {"application/json"}}, format: "%d"}
		b.request = Request{
			Kind: kind, Keeping: &volleyv1.AnswerKeeping{}, Digest: func([]byte) Digest { return Digest{1} }, DigestURL: digestTestURL,
			AddToBill: func(delta *volleyv1.Bill) {
				b.mu.Lock()
				defer b.mu.Unlock()
				b.notKept += delta.GetNotKept()
			},
		}
		b.keeper.Store = &Store{AwaitConn: func(context.Context) (grpc.ClientConnInterface, error) { return b, nil }, Log: slog.New(slog.DiscardHandler)}
		b.restart()
		defer b.keeper.EndProcess()
		test(b)
	})
}

func (b *bench) restart() {
	b.keeper.EndProcess()
	b.try++
	handouts := []*volleyv1.Handout{{Count: 1, Id: b.try}}
	b.keeper.BeginProcess(Program{MayRepeat: true, Patience: time.Minute, Handouts: func() []*volleyv1.Handout { return handouts }})
}

func (b *bench) Invoke(_ context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	<-time.After(putTime)
	b.mu.Lock()
	defer b.mu.Unlock()
	if taken, ok := reply.(*volleyv1.TakeAnswerResponse); ok {
		taken.Sealed = b.sealed
		taken.AgeMs = time.Since(b.putAt).Milliseconds()
		return nil
	}
	if put, ok := request.(*volleyv1.PutAnswerRequest); ok && b.putErr == nil {
		b.sealed = put.GetSealed()
		b.putAt = time.Now()
	}
	return b.putErr
}

func (b *bench) send(req *http.Request, c *Call) (*http.Response, error) {
	if err := c.BeginTry(); err != nil {
		return nil, err
	}
	b.mu.Lock()
	b.sent++
	body := fmt.Sprintf(b.format, b.sent)
	b.mu.Unlock()
	select {
	case <-time.After(answerTime):
	case <-req.Context().Done():
		return nil, req.Context().Err()
	}
	resp := &http.Response{StatusCode: http.StatusOK, Header: b.header.Clone(), Body: io.NopCloser(strings.NewReader(body)), ContentLength: -1}
	if tag := b.header.Get("ETag"); tag != "" && req.Header.Get("If-None-Match") == tag {
		resp.StatusCode = http.StatusNotModified
	}
	return resp, nil
}

// ask reads an answer as a client does that stops at the last event.
func (b *bench) ask(timeout time.Duration) (text string) {
	ctx, cancel := context.WithTimeout(b.t.Context(), timeout)
	defer cancel()
	req := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	req.Header.Set("User-Agent", b.agent)
	resp, err := b.keeper.RoundTrip(req, b.request, b.send)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan() && lines.Text() != "data: [DONE]"; {
		text += lines.Text()
	}
	return text
}

func (b *bench) expect(want string, wantSent int) {
	b.t.Helper()
	got := b.ask(time.Hour)
	b.mu.Lock()
	defer b.mu.Unlock()
	if got != want || b.sent != wantSent {
		b.t.Errorf("got %q after %d requests, want %q after %d", got, b.sent, want, wantSent)
	}
}

// abandonRequest leaves a request under way.
func (b *bench) abandonRequest() {
	go b.ask(time.Second)
	<-time.After(time.Second + time.Millisecond)
}

func TestStreamIsKeptBeforeItsEnd(t *testing.T) {
	t.Parallel()
	withBench(t, ModelCall, func(b *bench) {
		b.header.Set("Content-Type", "text/event-stream")
		b.format = "data: secret %d\n\ndata: [DONE]\n\n"
		b.expect("data: secret 1", 1)
		if len(b.sealed) == 0 || bytes.Contains(b.sealed, []byte("secret")) {
			b.t.Fatalf("the store has %q", b.sealed)
		}
		b.expect("data: secret 1", 1)
		b.sealed[20]++
		b.expect("data: secret 2", 2)
	})
}

func TestSilenceEndsOnlyAClosedStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		body, server := io.Pipe()
		go func() {
			fmt.Fprintln(server, `data: {"finish_reason": "stop"}`)
			<-time.After(time.Minute)
			fmt.Fprintln(server, "data: [DONE]")
		}()
		resp := &http.Response{Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: body}
		r := &recording{resp: resp, client: io.Discard, maxBytes: maxAnswerBytes, cancel: func() { _ = body.Close() }}
		if err := r.readAll(); err != nil || !bytes.Contains(r.body, []byte("DONE")) || r.passed > 0 {
			t.Errorf("read %q (%v), and passed on %d bytes", r.body, err, r.passed)
		}
	})
}

func TestAnswerOutlivesItsClient(t *testing.T) {
	t.Parallel()
	withBench(t, ModelCall, func(b *bench) {
		b.abandonRequest()
		b.expect("1", 1)
	})
}

func TestAnswerThatCannotBeKeptIsDeliveredAndCounted(t *testing.T) {
	t.Parallel()
	withBench(t, ModelCall, func(b *bench) {
		b.putErr = status.Error(codes.ResourceExhausted, "full")
		b.expect("1", 1)
		if b.notKept != 1 {
			b.t.Errorf("%d answers count as not kept", b.notKept)
		}
	})
}

func TestAttemptRemembersItsAnswers(t *testing.T) {
	t.Parallel()
	withBench(t, ModelCall, func(b *bench) {
		b.request.Keeping = nil
		b.expect("1", 1)
		b.abandonRequest()
		b.restart()
		b.expect("1", 2)
		b.expect("2", 2)
		b.expect("3", 3)
		b.keeper.EndTasks(sharding.Run{Count: 1})
		b.restart()
		b.expect("4", 4)
	})
}

func TestGetIsRevalidated(t *testing.T) {
	t.Parallel()
	withBench(t, Get, func(b *bench) {
		b.header.Set("ETag", "a")
		b.header.Set("Cache-Control", "private, max-age=60")
		b.expect("1", 1)
		b.restart()
		b.expect("1", 1)
		b.expect("1", 2) // it may be polling
		b.restart()
		<-time.After(time.Minute)
		b.header.Set("ETag", "b")
		b.expect("3", 3)
		b.restart()
		<-time.After(time.Hour)
		b.request.Keeping.MaxAgeMs = new((2 * time.Hour).Milliseconds())
		b.expect("3", 3)
		b.restart()
		b.request.Kind = Write
		b.expect("4", 4)
		b.request.Kind = Get
		b.expect("3", 5)
	})
}

func TestWhichHeadersLetAGetBeUsedAgain(t *testing.T) {
	t.Parallel()
	for line, wantSent := range map[string]int{
		"Set-Cookie: sid=1": 2, "Set-Cookie: __cf_bm=1": 1, "Vary: *": 2, "Vary: Accept": 1, "Vary: Accept, User-Agent": 2,
		"Expires: 0": 2, "Expires: Fri, 01 Jan 2038 00:00:00 GMT": 1, "Cache-Control: no-store": 2,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			withBench(t, Get, func(b *bench) {
				name, value, _ := strings.Cut(line, ": ")
				b.header.Set(name, value)
				b.expect("1", 1)
				b.restart()
				b.agent = "mobile"
				b.expect(strconv.Itoa(wantSent), wantSent)
			})
		})
	}
}

func TestStoppedProcessGetsItsAnswersAndSendsNothing(t *testing.T) {
	t.Parallel()
	withBench(t, Write, func(b *bench) {
		if b.keeper.Hold() != nil {
			b.t.Error("an idle process is held")
		}
		answers := make(chan string, 2)
		go func() {
			answers <- b.ask(time.Hour)
			answers <- b.ask(time.Hour)
		}()
		<-time.After(answerTime / 2)
		<-b.keeper.Hold()
		arrived := len(answers)
		first := <-answers
		if arrived != 1 || first != "1" {
			b.t.Error("it is stopped before its answer")
		}
		b.keeper.EndProcess()
		if got := <-answers; got != context.Canceled.Error() || b.sent != 1 {
			b.t.Errorf("the next request got %q, and %d were sent", got, b.sent)
		}
	})
}

func TestFailuresWithStatus200(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		kind, body string
		isSuccess  bool
	}{
		{"json", `{"error": null, "errors": [], "output": "error"}`, true},
		{"json", `{"error": {"message": "overloaded"}}`, false},
		{"json", `{"errors": [{"type": "RATE_LIMITED"}]}`, false},
		{"json", `{"choices": [`, false},
		{"json", `{"status": "OVER_QUERY_LIMIT"}`, false},
		{"json", `{"status": "ZERO_RESULTS", "success": true}`, true},
		{"json", `{"ok": false}`, false},
		{"json", `{"choices": [{"finish_reason": "error"}]}`, false},
		{"json", `[{"candidates": []}, {"error": {"code": 503}}]`, false},
		{"json", `{"choices": [{"finish_reason": "insufficient_system_resource"}]}`, false},
		{"json", `{"choices": [{"finish_reason": null, "error": {"code": 502}}]}`, false},
		{"json", `{"choices": [{"finish_reason": "length", "text": "{\"error\": {\"code\": 1}, \"finish_reason\": \"abort\"}"}]}`, true},
		{"json", `{"finish_reason": "ERROR"}`, false},
		{"plain", `{"error": "busy"}`, false},
		{"plain", "error: a word of a transcript", true},
		{"plain", "", false},
		{"event-stream", "data: {\"choices\": [{\"finish_reason\": \"network_error\"}]}\n\ndata: [DONE]\n\n", false},
		{"event-stream", "data: {\"id\": 1, \"error\": {\"code\": 502}}\n\ndata: [DONE]\n\n", false},
		{"event-stream", "data: {\"choices\": [], \"error\": null}\n\ndata: [DONE]\n\n", true},
		{"vnd.amazon.eventstream", "\x0f:exception-type", false},
		{"html", `<p>Sign in</p>`, false},
		{"event-stream", "data: {\"type\":\"message_stop\"}\n\n", true},
		{"event-stream", "data: {\"candidates\": [{\"finishReason\": \"STOP\"}]}\r\n\r\n", true},
		{"event-stream", "data: {\"choices\": [{\"finish_reason\": null}]}\n\n", false},
		{"event-stream", "data: {\"error\": {}}\n\ndata: [DONE]\n\n", false},
		{"x-ndjson", "{\"done\":false}\n{\"done\":true}\n", true},
	} {
		resp := &http.Response{Header: http.Header{"Content-Type": {"text/" + tc.kind}}}
		if got := isSuccess(ModelCall, resp, []byte(tc.body)); got != tc.isSuccess {
			t.Errorf("%q is a success: %t", tc.body, got)
		}
	}
}

func TestAbandonedCallIsReadIfMetered(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, contentType string
		kind              Kind
		isMetered         bool
		timeout           time.Duration
		wantsEnd          bool
	}{
		{"a timeout", "application/json", ModelCall, true, time.Second, true},
		{"a timeout in the body", "application/json", ModelCall, true, answerTime + time.Second, true},
		{"a stream that has not begun", "text/event-stream", ModelCall, true, time.Second, true},
		{"a stream that is left", "text/event-stream", ModelCall, true, answerTime + time.Second, false},
		{"no prices or budget", "application/json", ModelCall, false, time.Second, false},
		{"no model call", "application/json", Write, true, time.Second, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var keeper Keeper
				keeper.BeginProcess(Program{Patience: time.Minute})
				defer keeper.EndProcess()
				body, server := io.Pipe()
				send := func(req *http.Request, c *Call) (*http.Response, error) {
					if tt.isMetered {
						c.Meter()
					}
					if err := c.BeginTry(); err != nil {
						return nil, err
					}
					context.AfterFunc(req.Context(), func() { _ = body.Close() })
					<-time.After(answerTime)
					return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {tt.contentType}}, Body: body}, nil
				}
				ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
				defer cancel()
				go func() {
					req := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
					if resp, err := keeper.RoundTrip(req, Request{Kind: tt.kind}, send); err == nil {
						<-ctx.Done()
						_ = resp.Body.Close()
					}
				}()
				<-time.After(2 * answerTime)
				_, err := io.WriteString(server, "usage")
				_ = server.Close()
				if (err == nil) != tt.wantsEnd {
					t.Errorf("writing the end of the answer: %v", err)
				}
			})
		})
	}
}
