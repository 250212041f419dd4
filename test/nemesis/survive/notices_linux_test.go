// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/netns"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// toLive is what a notice leaves a machine. Tasks with checkpoints are stopped at once then.
const toLive = time.Minute

const mockPort = "1338"

// buildMock builds AWS's own mock of the metadata service of EC2.
func buildMock(t *testing.T) string {
	t.Helper()
	mock := filepath.Join(t.TempDir(), "ec2-metadata-mock")
	// As in buildtest.Build, `go run` keeps the linked program in Go's cache.
	build := exec.CommandContext(t.Context(), "go", "run", "-exec=cp", "github.com/aws/amazon-ec2-metadata-mock/cmd/ec2-metadata-mock", mock)
	build.Dir = filepath.Join("..", "..", "..", "internal", "tools", "metadatamock")
	build.Env = envtest.ShellEnviron()
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the mock: %v\n%s", err, out)
	}
	return mock
}

// warner tells a machine that it goes, and that it stays after all.
type warner interface {
	warn() error
	calm() error
}

// file is a warner by --notice-file.
type file struct{ path string }

func (w file) warn() error {
	next := w.path + ".next"
	return errors.Join(os.WriteFile(next, []byte(toLive.String()), 0o600), os.Rename(next, w.path))
}
func (w file) calm() error { return os.Remove(w.path) }

// mock is a warner by a metadata service on the machine.
type mock struct {
	path string
	w    *server
	pid  int
}

func (m *mock) warn() error {
	return m.serve("spot", "--action", "terminate", "--time", time.Now().Add(toLive).UTC().Format(time.RFC3339))
}

// calm has the service know of nothing yet.
func (m *mock) calm() error {
	return m.serve("spot", "--mock-delay-sec", "1000000", "--rebalance-delay-sec", "1000000")
}

func (m *mock) serve(args ...string) error {
	if m.pid != 0 {
		if err := m.w.Signal(m.pid, syscall.SIGKILL); err != nil {
			return err
		}
		if _, err := m.w.Wait(m.pid); err != nil {
			return err
		}
	}
	var err error
	m.pid, err = m.w.Start(netns.Proc{
		Args: append([]string{m.path}, append(args, "--imdsv2", "--hostname", "127.0.0.1", "--port", mockPort)...),
		Env:  append(os.Environ(), "HOME="+m.w.f.dir), Log: m.w.f.path("logs", "mock"),
	})
	return err
}

// take takes one of what is left to do, if there is any.
func take(left *atomic.Int64) bool {
	for {
		n := left.Load()
		if n <= 0 {
			return false
		}
		if left.CompareAndSwap(n, n-1) {
			return true
		}
	}
}

// notices are what was told to machines, and when their tasks knew.
type notices struct {
	left     atomic.Int64
	mu       sync.Mutex
	detected []time.Duration // from each notice to the first task that was told
	mocked   int
}

// warn tells a worker's machine that it goes whenever tasks run on it, and takes that back
// when none does.
func (f *field) warn(w *server, by warner, seed uint64, n *notices) {
	r := rand.New(rand.NewPCG(seed, 4))
	book := notebook{path: f.path("notes", w.Name())}
	// Tasks also end by themselves, so only a notice that was heard counts as progress.
	stalled := time.AfterFunc(waittest.Patience, func() {
		f.t.Errorf("no task of %s has heard a notice for %v", w.Name(), waittest.Patience)
		f.giveUp()
	})
	defer stalled.Stop()
	wait := func(ok func() bool) {
		for f.ctx.Err() == nil && !ok() {
			_ = clock.Sleep(f.ctx, 20*time.Millisecond)
		}
	}
	for f.ctx.Err() == nil && take(&n.left) {
		wait(func() bool { return len(w.trainings()) > 0 })
		_ = clock.Sleep(f.ctx, time.Duration(r.Int64N(int64(3*interval))))
		if _, err := book.more(); err != nil {
			f.t.Error(err)
			return
		}
		at := clock.Now()
		if err := by.warn(); err != nil {
			f.t.Error(err)
			return
		}
		heard := clock.Moment(0)
		wait(func() bool {
			list, err := book.more()
			if err != nil {
				f.t.Error(err)
				return true
			}
			for _, x := range list {
				if x.what == told && heard == 0 {
					heard = x.at
				}
			}
			return len(w.trainings()) == 0
		})
		if err := by.calm(); err != nil {
			f.t.Error(err)
			return
		}
		if heard == 0 {
			n.left.Add(1) // all had just ended
			continue
		}
		stalled.Reset(waittest.Patience)
		n.mu.Lock()
		n.detected = append(n.detected, heard.Sub(at))
		if _, ok := by.(*mock); ok {
			n.mocked++
		}
		n.mu.Unlock()
	}
}
