// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// TestUntil: what a task has done since it last wrote is in no checkpoint, whenever that is
// made. Who says that its files are up to date is believed.
func TestUntil(t *testing.T) {
	t.Parallel()
	store, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "old"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	written := time.Now()
	later := written.Add(time.Hour)
	line, err := newRepo(store, func() time.Time { return later }).Open(t.Context(), "c/1/0", Attempt{Lease: 1})
	if err != nil {
		t.Fatal(err)
	}
	c, err := line.Commit(t.Context(), dir, nil)
	if err != nil || WorkUntil(c).After(written.Add(time.Second)) || WorkUntil(c).Before(written.Add(-time.Minute)) {
		t.Errorf("written at %v, in the checkpoint up to %v, %v", written, WorkUntil(c), err)
	}
	if c, err = line.Commit(t.Context(), dir, &checkpointv1.Note{}); err != nil || !WorkUntil(c).Equal(later.Truncate(time.Millisecond)) {
		t.Errorf("said at %v, in the checkpoint up to %v, %v", later, WorkUntil(c), err)
	}
	if c.UntilMs = 0; !WorkUntil(c).Equal(time.UnixMilli(c.GetTimeMs())) {
		t.Errorf("of an older version: %v", WorkUntil(c))
	}
}

// TestBehind: an attempt that knows of a checkpoint does not begin with an older one, and
// leaves a store that has only such as it is.
func TestBehind(t *testing.T) {
	t.Parallel()
	store, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	r, dir := NewRepo(store), t.TempDir()
	open := func(lease, known uint64, from ...Source) (*History, error) {
		return r.Open(t.Context(), "c/1/0", Attempt{Lease: lease, KnownNumber: known, From: from})
	}
	if _, err := open(2, 1, Source{History: "c/0/0"}); !errors.Is(err, ErrBehind) || !strings.Contains(err.Error(), "has none, and the task has made checkpoint 1") {
		t.Errorf("without any: %v", err)
	}
	if _, tag, err := r.readHead(t.Context(), "c/1/0"); tag != "" || err != nil {
		t.Errorf("a head was written: %v", err)
	}
	line, err := open(2, 0)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := line.Commit(t.Context(), dir, &checkpointv1.Note{}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := open(3, 3); !errors.Is(err, ErrBehind) || !strings.Contains(err.Error(), "its newest is checkpoint 2, and the task has made 3") {
		t.Errorf("with an older one: %v", err)
	}
	if _, err := line.Commit(t.Context(), dir, &checkpointv1.Note{}); err != nil {
		t.Errorf("whoever had it is fenced off in vain: %v", err)
	}
	if _, err := open(3, 2); err != nil {
		t.Errorf("with a newer one: %v", err)
	}
	if _, err := open(2, 9); !errors.Is(err, ErrFenced) {
		t.Errorf("of an earlier attempt: %v", err)
	}
}
