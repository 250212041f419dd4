// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/saver"
)

// failingStore fails every request while it has an error.
type failingStore struct {
	objstore.Store
	err   atomic.Pointer[error]
	asked atomic.Int64
}

func (m *failingStore) failure() error {
	m.asked.Add(1)
	if err := m.err.Load(); err != nil {
		return *err
	}
	return nil
}

func (m *failingStore) Get(ctx context.Context, key string, from, n int64) (io.ReadCloser, objstore.Object, error) {
	if err := m.failure(); err != nil {
		return nil, objstore.Object{}, err
	}
	return m.Store.Get(ctx, key, from, n)
}

func (m *failingStore) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	if err := m.failure(); err != nil {
		return objstore.Object{}, err
	}
	return m.Store.Put(ctx, key, body, cond)
}

// killedWorker is a data directory in which a worker was killed while it ran index 3 of job 1
// under lease 7, for the second time.
type killedWorker struct {
	t     *testing.T
	dir   string
	store *failingStore
}

func newKilled(t *testing.T) *killedWorker {
	t.Helper()
	dir, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	k := &killedWorker{t: t, dir: t.TempDir(), store: &failingStore{Store: dir}}
	files := filepath.Join(k.dir, "work", "1", "3.2", saver.DefaultDir)
	if err := os.MkdirAll(files, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(files, "step"), []byte("8"), 0o600); err != nil {
		t.Fatal(err)
	}
	// The record of the task, in the format in which it is stored.
	spec, err := proto.Marshal(&volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{}})
	must(t, err)
	record := k.path("unsaved", "7.3")
	must(t, os.Mkdir(filepath.Dir(record), 0o700))
	touchFile(t, record)
	fi, err := os.Stat(record)
	must(t, err)
	must(t, os.WriteFile(record, fmt.Appendf(nil, `{"cluster":"test","jobId":"1","index":3,"attempt":2,"lease":7,"dir":"1/3.2","spec":%q,"began":1,"file":%q}`,
		base64.StdEncoding.EncodeToString(spec), atomicfile.ID(fi)), 0o600))
	return k
}

func (k *killedWorker) path(elem ...string) string {
	return filepath.Join(append([]string{k.dir}, elem...)...)
}

func (k *killedWorker) left() (files, note bool) {
	_, err := os.Stat(k.path("work", "1", "3.2", saver.DefaultDir, "step"))
	_, nerr := os.Stat(k.path("unsaved", "7.3"))
	return err == nil, nerr == nil
}

// TestRescueWaits: the store does not answer at first. Nothing is deleted, nothing that could
// begin with the files begins, and all goes on when the store is back; also when the worker was
// ended meanwhile.
func TestRescueWaits(t *testing.T) {
	t.Parallel()
	k, away := newKilled(t), errors.New("no answer")
	k.store.err.Store(&away)
	c := newCoordinator(t)
	for range 2 {
		r := c.start(Config{DataDir: k.dir, Store: k.store, Capacity: cpus(1)})
		c.welcomed()
		asked := k.store.asked.Load()
		poll(t, "a try", func() bool { return k.store.asked.Load() > asked })
		c.relax()
		r.cancel()
		if err := r.wait(); err != nil {
			t.Fatal(err)
		}
		if files, note := k.left(); !files || !note {
			t.Fatalf("its files are left: %v, its note: %v", files, note)
		}
	}
	c.start(Config{DataDir: k.dir, Store: k.store, Capacity: cpus(1)})
	s := c.welcomed()
	if held := s.hello.GetHeld(); len(held) != 1 || len(held[0].GetRunning()) != 2 {
		t.Fatalf("held: %v", held)
	}
	// The job that goes on from the one that was killed.
	began := filepath.Join(t.TempDir(), "began")
	job := jobOf(2, 1, &volleyv1.JobSpec{
		Run:        `cat "$VOLLEY_CHECKPOINT_DIR/step" > ` + began,
		Checkpoint: &volleyv1.Checkpoint{Sources: []*volleyv1.CheckpointSource{{Count: 1, JobId: "1", FromFirst: 3}}},
	})
	s.send(&volleyv1.ConnectResponse{
		Jobs:   []*volleyv1.WorkerJob{job},
		Grants: []*volleyv1.Grant{{LeaseId: 9, Job: 2, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}},
	})
	asked := k.store.asked.Load()
	poll(t, "a try", func() bool { return k.store.asked.Load() > asked })
	k.store.err.Store(nil)
	l := newLedger(t)
	s.collect(l, true, "both ends", func() bool { return size(l.preempt, 7) == 1 && l.finished(9) == 1 })
	if b, err := os.ReadFile(began); string(b) != "8" {
		t.Errorf("the next one began with %q, %v", b, err)
	}
}
