// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
)

// refusingStore denies every request.
type refusingStore struct{ objstore.Store }

func (refusingStore) Get(context.Context, string, int64, int64) (io.ReadCloser, objstore.Object, error) {
	return nil, objstore.Object{}, objstore.ErrDenied
}

func (refusingStore) Put(context.Context, string, io.ReadSeeker, objstore.Condition) (objstore.Object, error) {
	return objstore.Object{}, objstore.ErrDenied
}

// killedWorker is a data directory in which a worker was killed while it ran index 3 of job 1
// under lease 7, for the second time.
type killedWorker struct {
	t     *testing.T
	dir   string
	store objstore.Store
	repo  *checkpoint.Repo
}

const killedHistory = "test/1/3"

func newKilled(t *testing.T) *killedWorker {
	t.Helper()
	dir, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	k := &killedWorker{t: t, dir: t.TempDir(), store: dir}
	k.repo = checkpoint.NewRepo(dir)
	files := filepath.Join(k.dir, "work", "1", "3.2", DefaultDir)
	if err := os.MkdirAll(files, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(files, "step"), []byte("8"), 0o600); err != nil {
		t.Fatal(err)
	}
	k.writeRecord(nil)
	return k
}

func (k *killedWorker) writeRecord(change func(*unsavedRecord)) {
	k.t.Helper()
	spec, err := proto.Marshal(&volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{}})
	if err != nil {
		k.t.Fatal(err)
	}
	u := unsavedRecord{Cluster: "test", JobID: "1", Index: 3, Attempt: 2, Lease: 7, WorkDir: "1/3.2", Spec: spec, StartedMs: 1}
	if change != nil {
		change(&u)
	}
	if err := u.write(k.path(recordDir, "7.3")); err != nil {
		k.t.Fatal(err)
	}
}

func (k *killedWorker) path(elem ...string) string {
	return filepath.Join(append([]string{k.dir}, elem...)...)
}

// has is what the newest checkpoint has; empty: there is none.
func (k *killedWorker) has() string {
	k.t.Helper()
	out := filepath.Join(k.t.TempDir(), "out")
	if _, err := k.repo.Get(context.Background(), killedHistory, 0, out); errors.Is(err, checkpoint.ErrNoCheckpoint) {
		return ""
	} else if err != nil {
		k.t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(out, "step"))
	if err != nil {
		k.t.Fatal(err)
	}
	return string(b)
}

// large is longer than what is written at one go.
var large = strings.Repeat("x", 10_000)

// rewrite overwrites the task's file a minute after it was created, and sets when the worker was
// last alive.
func (k *killedWorker) rewrite(alive time.Time) {
	k.t.Helper()
	files := k.path("work", "1", "3.2", DefaultDir)
	made := time.Now().Add(-time.Minute)
	if err := errors.Join(os.WriteFile(filepath.Join(files, "step"), []byte(large), 0o600), os.Chtimes(files, made, made),
		os.WriteFile(k.path(aliveFile), nil, 0o600), os.Chtimes(k.path(aliveFile), alive, alive)); err != nil {
		k.t.Fatal(err)
	}
}

func (k *killedWorker) left() (files, record bool) {
	_, err := os.Stat(k.path("work", "1", "3.2", DefaultDir, "step"))
	_, nerr := os.Stat(k.path(recordDir, "7.3"))
	return err == nil, nerr == nil
}

// earlier makes a checkpoint of another attempt, or the same.
func (k *killedWorker) earlier(lease uint64, note *checkpointv1.Note) {
	k.t.Helper()
	l, err := k.repo.Open(k.t.Context(), killedHistory, checkpoint.Attempt{Lease: lease})
	if err != nil {
		k.t.Fatal(err)
	}
	dir := k.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "step"), []byte("5"), 0o600); err != nil {
		k.t.Fatal(err)
	}
	if _, err := l.Commit(k.t.Context(), dir, note); err != nil {
		k.t.Fatal(err)
	}
}

// TestRescue: what the task of a killed worker has left is stored before its next attempt can
// begin, as if a signal had ended it; and what cannot be stored stays where it is.
func TestRescue(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name          string
		prepare       func(*killedWorker)
		held          bool
		want          string
		files, record bool // are left
	}{
		{"stored", nil, true, "8", false, false},
		{"after an earlier one", func(k *killedWorker) { k.earlier(6, nil) }, true, "8", false, false},
		{"half of a large file", func(k *killedWorker) {
			k.earlier(6, nil)
			k.rewrite(time.Now())
		}, true, "5", false, false},
		{"a large file that had rested", func(k *killedWorker) {
			k.earlier(6, nil)
			k.rewrite(time.Now().Add(2 * time.Second))
		}, true, large, false, false},
		{"of a task that says when", func(k *killedWorker) { k.earlier(7, &checkpointv1.Note{}) }, true, "5", false, false},
		{"a later attempt runs elsewhere", func(k *killedWorker) { k.earlier(8, nil) }, true, "5", true, false},
		{"of another cluster", func(k *killedWorker) { k.writeRecord(func(u *unsavedRecord) { u.Cluster = "other" }) }, true, "", true, false},
		{"a store that refuses", func(k *killedWorker) { k.store = refusingStore{k.store} }, true, "", true, true},
		{"written by a hook", func(k *killedWorker) {
			k.writeRecord(func(u *unsavedRecord) {
				u.Spec, _ = proto.Marshal(&volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{Hook: "true"}})
			})
		}, true, "", false, false},
		{"a copy of the directory", func(k *killedWorker) {
			b, err := os.ReadFile(k.path(recordDir, "7.3"))
			if err == nil {
				err = errors.Join(os.WriteFile(k.path(recordDir, "copy"), b, 0o600), os.Remove(k.path(recordDir, "7.3")))
			}
			if err != nil {
				k.t.Fatal(err)
			}
		}, false, "", true, false},
		{"outside of its directory", func(k *killedWorker) { k.writeRecord(func(u *unsavedRecord) { u.WorkDir = "../work/1/3.2" }) }, false, "", true, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			k := newKilled(t)
			if tt.prepare != nil {
				tt.prepare(k)
			}
			started := openManager(t, k.dir, k.store).StartRescues()
			if tt.held != (len(started) == 1) {
				t.Fatalf("%d tasks are held", len(started))
			}
			if tt.held && !started[0].Wait() {
				t.Fatal("it is left to the next process")
			}
			if got := k.has(); got != tt.want {
				t.Errorf("the newest checkpoint has %q, want %q", got, tt.want)
			}
			if files, record := k.left(); files != tt.files || record != tt.record {
				t.Errorf("its files are left: %v, its record: %v; want %v, %v", files, record, tt.files, tt.record)
			}
		})
	}
}

// TestRescueOfHalf: a worker was killed while it restored a checkpoint. What there is of that goes,
// and is not taken for what the task had come to.
func TestRescueOfHalf(t *testing.T) {
	t.Parallel()
	k := newKilled(t)
	k.writeRecord(func(u *unsavedRecord) { u.StartedMs = 0 })
	if err := os.MkdirAll(k.path("work", "1", "3.2", checkpoint.PartPrefix+"1", "half"), 0o700); err != nil {
		t.Fatal(err)
	}
	m := openManager(t, k.dir, k.store)
	if started := m.StartRescues(); len(started) > 0 {
		t.Errorf("%d tasks are held", len(started))
	}
	<-m.rescues[0].tried
	_, err := os.Stat(k.path("work", "1"))
	if _, record := k.left(); !errors.Is(err, os.ErrNotExist) || record {
		t.Errorf("its directory: %v; its record is left: %v", err, record)
	}
	if got := k.has(); got != "" {
		t.Errorf("there is a checkpoint with %q", got)
	}
}
