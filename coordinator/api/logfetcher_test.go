// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// stores are workers that answer by number; 1 has run the task, the others have stores.
type stores struct {
	writers
	answers map[uint32]func(ctx context.Context, r *volleyv1.LogRequest, send func([]byte) error) error
	asked   []uint32
}

func (s *stores) OutputStores(uint32) []uint32 {
	var list []uint32
	for n := uint32(2); s.answers[n] != nil; n++ {
		list = append(list, n)
	}
	return list
}

func (s *stores) ReadLog(ctx context.Context, worker uint32, r *volleyv1.LogRequest, send func([]byte) error) error {
	s.asked = append(s.asked, worker)
	if (worker == 1) != (r.GetNodeId() == "") || worker > 1 && (r.GetNodeId() != "id-1" || r.GetFollow()) {
		return errors.New("wrong request: " + r.String())
	}
	return s.answers[worker](ctx, r, send)
}

type answer = func(context.Context, *volleyv1.LogRequest, func([]byte) error) error

// TestOutputOfLostNode: who is asked for the output of a node that is gone, or silent, and what
// the reader is told.
func TestOutputOfLostNode(t *testing.T) {
	t.Parallel()
	says := func(text string, err error) answer {
		return func(_ context.Context, _ *volleyv1.LogRequest, send func([]byte) error) error {
			return errors.Join(send([]byte(text)), err)
		}
	}
	fails := func(code codes.Code, text string) answer {
		return func(context.Context, *volleyv1.LogRequest, func([]byte) error) error { return status.Error(code, text) }
	}
	after := func(d time.Duration, then answer) answer {
		return func(ctx context.Context, r *volleyv1.LogRequest, send func([]byte) error) error {
			select {
			case <-time.After(d):
				return then(ctx, r, send)
			case <-ctx.Done():
				return status.FromContextError(ctx.Err()).Err()
			}
		}
	}
	gone, absent := fails(codes.FailedPrecondition, "not connected"), fails(codes.NotFound, "output not found")
	lost := status.Error(codes.FailedPrecondition, "the connection was lost")
	for name, tt := range map[string]struct {
		answers []answer
		follow  bool
		want    string
		code    codes.Code
		text    string
		asked   int
	}{
		"the node answers":              {answers: []answer{says("its own", nil), says("stored", nil)}, want: "its own", asked: 1},
		"it is gone":                    {answers: []answer{gone, says("stored", nil)}, want: "stored", asked: 2},
		"gone, and followed":            {answers: []answer{gone, says("stored", nil)}, follow: true, want: "stored", asked: 2},
		"no store":                      {answers: []answer{gone}, code: codes.FailedPrecondition, text: "is on node gpu-1, which is not connected: see `volley nodes`. Workers with a store", asked: 1},
		"not stored":                    {answers: []answer{gone, absent}, code: codes.FailedPrecondition, text: "gpu-1, which is not connected, and did not upload it", asked: 2},
		"the second store has it":       {answers: []answer{gone, absent, says("stored", nil)}, want: "stored", asked: 3},
		"the store fails":               {answers: []answer{gone, fails(codes.NotFound, "access denied")}, code: codes.FailedPrecondition, text: "gpu-1", asked: 2},
		"silent":                        {answers: []answer{after(time.Hour, says("late", nil)), says("stored", nil)}, want: "stored", asked: 2},
		"silent, and not stored":        {answers: []answer{after(time.Minute, says("late", nil)), absent}, want: "late", asked: 3},
		"slow":                          {answers: []answer{after(nodeLogTimeout/2, says("its own", nil)), says("stored", nil)}, want: "its own", asked: 1},
		"a followed task writes seldom": {answers: []answer{after(time.Hour, says("its own", nil)), says("stored", nil)}, follow: true, want: "its own", asked: 1},
		"lost half-way":                 {answers: []answer{says("its", lost), says("stored", nil)}, want: "its", code: codes.FailedPrecondition, text: "was lost", asked: 1},
		"it has removed it":             {answers: []answer{absent, says("stored", nil)}, code: codes.NotFound, text: "not found", asked: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := &stores{answers: map[uint32]func(context.Context, *volleyv1.LogRequest, func([]byte) error) error{}}
				for i, a := range tt.answers {
					w.answers[uint32(i+1)] = a
				}
				got := ""
				err := (&logFetcher{workers: w}).readStream(t.Context(), attemptLocation{worker: 1, node: "id-1", name: "gpu-1"}, &volleyv1.LogRequest{Job: 7, Follow: tt.follow}, func(b []byte) error {
					got += string(b)
					return nil
				})
				if got != tt.want || len(w.asked) != tt.asked {
					t.Errorf("%q by asking %v, want %q by asking %d", got, w.asked, tt.want, tt.asked)
				}
				if tt.code == codes.OK {
					if err != nil {
						t.Error(err)
					}
					return
				}
				wantStatus(t, err, tt.code, tt.text)
			})
		})
	}
}

// TestLogsWithoutTheirNode is the same over real sessions.
func TestLogsWithoutTheirNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.submit(single("a"))
	w := c.Worker(workertest.Options{NodeID: "n1", Name: "gpu-1", OutputStore: "s", Log: echo})
	c.Until("it has ended", func(st *state.State) bool { return st.Job(1).Counts().GetSucceeded() == 1 })
	c.Worker(workertest.Options{NodeID: "n2", OutputStore: "s", Log: func(r *volleyv1.LogRequest, send func(*volleyv1.LogChunk)) {
		if r.GetJob() != 0 {
			send(&volleyv1.LogChunk{Data: []byte("what " + r.GetNodeId() + " has left"), End: true})
		}
	}})
	_ = w.Bye()
	c.Until("another can answer", func(*state.State) bool { return len(c.Dispatch.OutputStores(1)) == 1 })
	got, err := c.logs(&volleyv1.ReadLogsRequest{JobId: "a"})
	if err != nil || got[stdout] != "what n1 has left" || got[stderr] != got[stdout] {
		t.Errorf("%v, %v", got, err)
	}
}

// returning is a worker that connects some time after the coordinator has started, or never.
type returning struct {
	stores
	at, heard time.Time
}

func (r *returning) LastHeard(uint32) (bool, time.Time) {
	return !r.at.IsZero() && !time.Now().Before(r.at), r.heard
}

// TestOutputAfterRestart: a node that has not returned yet is waited for, but not for long.
func TestOutputAfterRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &returning{at: time.Now().Add(3 * time.Second)}
		w.answers = map[uint32]answer{1: func(_ context.Context, _ *volleyv1.LogRequest, send func([]byte) error) error {
			if connected, _ := w.LastHeard(1); !connected {
				return status.Error(codes.FailedPrecondition, "not connected")
			}
			return send([]byte("said"))
		}}
		elected := time.Now()
		s := &logFetcher{workers: w, leadingSince: func() time.Time { return elected }}
		read := func() (got string, err error) {
			err = s.readStream(t.Context(), attemptLocation{worker: 1, name: "gpu-1"}, &volleyv1.LogRequest{Job: 7}, func(b []byte) error {
				got += string(b)
				return nil
			})
			return got, err
		}
		if got, err := read(); got != "said" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
		w.heard, w.at = time.Now(), time.Now().Add(time.Second) // it restarts
		if got, err := read(); got != "said" || err != nil {
			t.Errorf("while the worker restarts: %q, %v", got, err)
		}
		w.heard, w.at = time.Time{}, time.Time{} // it is gone for good
		for _, want := range []time.Duration{reconnectGrace - 4*time.Second, 0} {
			begun := time.Now()
			_, err := read()
			wantStatus(t, err, codes.FailedPrecondition, "gpu-1, which is not connected")
			if took := time.Since(begun); took > want+time.Second {
				t.Errorf("it was waited for for %s, want %s", took, want)
			}
		}
		elected, w.at = time.Now(), time.Now().Add(10*time.Second)
		if got, err := read(); got != "said" || err != nil {
			t.Errorf("after a later election: %q, %v", got, err)
		}
	})
}
