// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// writers are workers whose tasks write what the test says.
type writers func(req *volleyv1.LogRequest, send func([]byte) error) error

func (writers) LastHeard(uint32) (bool, time.Time) { return true, time.Time{} }

func (writers) NotReady(uint64) []uint32           { return nil }
func (writers) Disk(uint32) *volleyv1.DiskShortage { return nil }
func (writers) OutputStores(uint32) []uint32       { return nil }
func (writers) Preempt(uint32, time.Duration) bool { return true }

func (writers) Activity(uint32) dispatch.Activity { return dispatch.Activity{} }
func (writers) Task(uint32, dispatch.TaskRef) dispatch.TaskActivity {
	return dispatch.TaskActivity{}
}

func (w writers) ReadLog(_ context.Context, _ uint32, req *volleyv1.LogRequest, send func([]byte) error) error {
	return w(req, send)
}

// sink keeps what was sent.
type sink struct {
	grpc.ServerStreamingServer[volleyv1.ReadLogsResponse]
	sent []*volleyv1.ReadLogsResponse
	err  error
}

func (s *sink) Send(m *volleyv1.ReadLogsResponse) error {
	s.sent = append(s.sent, proto.CloneOf(m))
	return s.err
}

func rankLogsOf(w writers, s *sink) *rankLogs {
	return &rankLogs{fetcher: &logFetcher{workers: w}, job: 1, size: 4, req: &volleyv1.ReadLogsRequest{JobId: "1"}, stream: s}
}

// TestRankLines holds that only whole lines are sent, of one rank and stream
// each, however they are cut.
func TestRankLines(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", maxLine)
	for name, tc := range map[string]struct {
		chunks, want []string
	}{
		"lines":       {[]string{"a\nb\n", "c\n"}, []string{"a\nb\n", "c\n"}},
		"cut":         {[]string{"a", "b\nc", "d\n"}, []string{"ab\n", "cd\n"}},
		"no end":      {[]string{"a\n", "b", "c"}, []string{"a\n", "bc\n"}},
		"empty lines": {[]string{"\n\n", "\n"}, []string{"\n\n", "\n"}},
		"nothing":     {[]string{""}, nil},
		"endless":     {[]string{long[1:], "yy", "z"}, []string{long[1:] + "yy", "z\n"}},
		"long chunk":  {[]string{"a\n" + long, "b\n"}, []string{"a\n" + long, "b\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &sink{}
			r := rankLogsOf(func(req *volleyv1.LogRequest, send func([]byte) error) error {
				if req.GetStream() == stderr {
					return nil
				}
				buf := make([]byte, 0, 2*maxLine) // chunks are the sender's: it uses them again
				for _, c := range tc.chunks {
					buf = append(buf[:0], c...)
					if err := send(buf); err != nil {
						return err
					}
				}
				return nil
			}, s)
			if err := r.copyRank(t.Context(), attemptLocation{job: 1, index: 2, attempt: 1}, 0); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, m := range s.sent {
				if m.GetIndex() != 2 || m.GetStream() != stdout {
					t.Errorf("sent as %d, %s", m.GetIndex(), m.GetStream())
				}
				got = append(got, string(m.GetData()))
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// TestRankLinesGoOn: wherever a client was cut off, the lines of a rank go on behind what it had.
func TestRankLinesGoOn(t *testing.T) {
	t.Parallel()
	text := "a\nbc\n" + strings.Repeat("x", maxLine) + "yy\n\nend without a line end"
	w := writers(func(req *volleyv1.LogRequest, send func([]byte) error) error {
		which := req.GetStream()
		if req.GetSkipBytes() > 0 {
			which = req.GetStreams()[0]
		}
		if which == stderr {
			return nil
		}
		for b := []byte(text)[req.GetSkipBytes():]; len(b) > 0; {
			n := min(5, len(b))
			if err := send(b[:n]); err != nil {
				return err
			}
			b = b[n:]
		}
		return nil
	})
	read := func(after ...*volleyv1.LogPosition) []*volleyv1.ReadLogsResponse {
		s := &sink{}
		r := rankLogsOf(w, s)
		r.req.After = after
		if err := r.copyRank(t.Context(), attemptLocation{job: 1, index: 2, attempt: 3}, 0); err != nil {
			t.Fatal(err)
		}
		return s.sent
	}
	all := read()
	if len(all) < 4 {
		t.Fatalf("only %d messages", len(all))
	}
	got := ""
	for i, m := range all {
		got += string(m.GetData())
		whole := got
		for _, m := range read(&volleyv1.LogPosition{Index: 2, Stream: stdout, Attempt: m.GetAttempt(), Bytes: m.GetPosition()}, &volleyv1.LogPosition{Index: 1, Stream: stdout, Attempt: 3, Bytes: 1}) {
			whole += string(m.GetData())
		}
		if whole != text+"\n" {
			t.Errorf("cut off after message %d: %d bytes, want %d", i, len(whole), len(text)+1)
		}
	}
}

// TestRankWithoutLineEnd: a rank that writes no line end holds nobody up, and is
// not kept in memory.
func TestRankWithoutLineEnd(t *testing.T) {
	t.Parallel()
	s := &sink{}
	var mu sync.Mutex
	total, most := 0, 0
	quiet := make(chan struct{})
	r := rankLogsOf(func(req *volleyv1.LogRequest, send func([]byte) error) error {
		switch {
		case req.GetStream() == stderr:
			return nil
		case req.GetIndex() == 1: // comes while rank 0 is within its line
			<-quiet
			return send([]byte("one\n"))
		}
		for range 100 {
			if err := send([]byte(strings.Repeat("x", maxLine/3))); err != nil {
				return err
			}
			mu.Lock()
			total += maxLine / 3
			mu.Unlock()
		}
		close(quiet)
		return send([]byte("end"))
	}, s)
	var wg sync.WaitGroup
	for rank := range uint64(2) {
		wg.Go(func() {
			if err := r.copyRank(t.Context(), attemptLocation{job: 1, index: rank, attempt: 1}, 0); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	got := 0
	for _, m := range s.sent {
		if m.GetIndex() == 0 {
			got += len(m.GetData())
			most = max(most, len(m.GetData()))
		}
	}
	if got != total+len("end\n") || most > 2*maxLine {
		t.Errorf("%d of %d bytes came, at most %d at once", got, total, most)
	}
}

func TestRankLogsErrors(t *testing.T) {
	t.Parallel()
	gone := status.Error(codes.Unavailable, "node n2 is not connected")
	s := &sink{}
	r := rankLogsOf(func(req *volleyv1.LogRequest, send func([]byte) error) error {
		if req.GetStream() == stderr {
			return nil
		}
		if err := send([]byte("half")); err != nil || req.GetIndex() == 0 {
			return err
		}
		return gone
	}, s)
	for rank := range uint64(2) {
		at := attemptLocation{job: 1, index: rank, attempt: 3}
		if err := r.recordEnd(t.Context(), rankEnd{at, r.copyRank(t.Context(), at, 0)}); err != nil {
			t.Fatal(err)
		}
	}
	// What rank 1 had said before is there; that there is no more is said.
	wantStatus(t, r.finalError(), codes.Unavailable, "rank 1, attempt 3", "node n2")
	if len(s.sent) != 2 || string(s.sent[1].GetData()) != "half\n" {
		t.Errorf("sent %v", s.sent)
	}
	s.err = errors.New("the client has left")
	if err := r.copyRank(t.Context(), attemptLocation{}, 0); !errors.Is(err, s.err) && status.Code(err) == codes.OK {
		t.Errorf("the client has left: %v", err)
	}
}
