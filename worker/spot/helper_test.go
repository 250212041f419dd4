// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"go.uber.org/goleak"
)

var discard = slog.New(slog.DiscardHandler)

func TestMain(m *testing.M) {
	_ = os.Unsetenv("AWS_EC2_METADATA_DISABLED") // the tests ask fakes
	goleak.VerifyTestMain(m)
}

// inProcess hands requests to a handler without a network, so that they work in a
// bubble of virtual time.
type inProcess struct{ http.Handler }

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// logged is a log that tests can read.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logged) count(part string) int { return strings.Count(l.String(), part) }

// watched is a Watch that runs until its test ends.
type watched struct {
	t       *testing.T
	notices chan Notice
	done    chan struct{}
	stop    context.CancelFunc
	log     logged
}

func watch(t *testing.T, cfg Config) *watched {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	w := &watched{t: t, notices: make(chan Notice, 100), done: make(chan struct{}), stop: stop}
	cfg.Log = slog.New(slog.NewTextHandler(&w.log, nil))
	if cfg.root == nil {
		cfg.root = fstest.MapFS{} // not the GPUs and the uptime of this machine
	}
	go func() {
		defer close(w.done)
		if err := Watch(ctx, cfg, func(n Notice) { w.notices <- n }); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(w.end)
	return w
}

// end waits until nothing runs any more. A bubble wants that before its test returns.
func (w *watched) end() {
	w.stop()
	<-w.done
}

// next returns the notice that comes within this time.
func (w *watched) next(within time.Duration) Notice {
	w.t.Helper()
	select {
	case n := <-w.notices:
		return n
	case <-time.After(within):
		w.t.Fatalf("no notice within %v; log:\n%s", within, w.log.String())
		panic("not reached")
	}
}

// none waits and wants no notice.
func (w *watched) none(within time.Duration) {
	w.t.Helper()
	select {
	case n := <-w.notices:
		w.t.Errorf("told %+v, want nothing", n)
	case <-time.After(within):
	}
}

// wantEnd compares what matters of a notice that came just now.
func wantEnd(t *testing.T, n Notice, kind Kind, end time.Time) {
	t.Helper()
	if n.Kind != kind || n.Withdrawn || n.ID == "" || n.Source == "" || n.Reason == "" {
		t.Errorf("told %+v, want a %v with all fields", n, kind)
	}
	// Some ends count from when they are noticed, and some are told in seconds.
	if off := n.At.Sub(end.Round(0)); off.Abs() > soon {
		t.Errorf("%v at %v, %v off", kind, n.At, off)
	}
	if off := time.Until(n.Deadline) - time.Until(end); off.Abs() > soon {
		t.Errorf("%v left until the %v, %v off", time.Until(n.Deadline), kind, off)
	}
}
