// SPDX-License-Identifier: Apache-2.0

package journal_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/coordinator/journal"
)

// TestMetaChecksum: every flipped bit of a snapshot's description, or of the
// checksum of it, is refused; a snapshot of a program that wrote none is read.
func TestMetaChecksum(t *testing.T) {
	t.Parallel()
	dir, want := sample(t, true)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	for _, name := range []string{"meta.json", "meta.crc"} {
		file := snapshotFile(t, dir, name)
		for range 60 {
			var bit int
			if !damage(t, dir, want, file, func(b []byte) []byte {
				bit = rng.IntN(len(b) * 8)
				b[bit/8] ^= 1 << (bit % 8)
				return b
			}) {
				t.Errorf("bit %d of %s is flipped, and the journal opens", bit, name)
			}
		}
	}
	if damage(t, dir, want, snapshotFile(t, dir, "meta.crc"), func([]byte) []byte { return nil }) {
		t.Error("a snapshot without a checksum of its description is refused")
	}
	bad := filepath.Join(t.TempDir(), "bad")
	copyDir(t, dir, bad)
	name := filepath.Join(bad, snapshotFile(t, dir, "meta.json"))
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	// The name by which it is looked for.
	id := filepath.Base(filepath.Dir(name))
	if err := os.WriteFile(name, bytes.Replace(b, []byte(id), []byte(id[:len(id)-1]+";"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if j, err := journal.OpenRaft(journal.RaftConfig{Dir: bad}); !errors.Is(err, journal.ErrCorrupt) {
		t.Errorf("a snapshot of another name: %v", err)
		if err == nil {
			_ = j.Close()
		}
	}
	// What nothing else would notice: another address for the node.
	if err := os.WriteFile(name, bytes.Replace(b, []byte(`"Address":"0"`), []byte(`"Address":"1"`), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := journal.Verify(bad); !errors.Is(err, journal.ErrCorrupt) || !strings.Contains(err.Error(), name) {
		t.Errorf("verify: %v", err)
	}
}

// TestSnapshotWithoutRoom: a snapshot that would take the room of the log is given
// up, leaves nothing behind, and is cut when there is room; so is one whose writer
// fails. What a killed process has left is removed at the next start.
func TestSnapshotWithoutRoom(t *testing.T) {
	t.Parallel()
	var free atomic.Uint64
	free.Store(1 << 30)
	cfg := journal.RaftConfig{Dir: filepath.Join(t.TempDir(), "journal"), LowSpace: 100 << 20}
	cfg.SetSpace(func(string) (uint64, uint64, error) { return free.Load(), 10 << 30, nil })
	snaps := filepath.Join(cfg.Dir, "snapshots")
	j, _ := openLeading(t, cfg)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(snaps, "1-1-1.tmp"), 0o700); err != nil {
		t.Fatal(err)
	}
	j, _ = openLeading(t, cfg)
	list := func() (names []string) {
		t.Helper()
		entries, err := os.ReadDir(snaps)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			names = append(names, e.Name())
		}
		return names
	}
	if names := list(); len(names) > 0 {
		t.Errorf("left: %v", names)
	}
	commit(t, j, numbered(0, 10)...)
	try := func(write func(io.Writer) error) error {
		t.Helper()
		done := make(chan error, 1)
		if err := j.Snapshot(write, func(err error) { done <- err }); err != nil {
			t.Fatal(err)
		}
		return <-done
	}
	mib := make([]byte, 1<<20)
	three := func(w io.Writer) error {
		for n := range 3 {
			if _, err := w.Write(mib); err != nil {
				return err
			}
			if n == 1 {
				free.CompareAndSwap(26<<20, 24<<20) // below a quarter of what is kept
			}
		}
		return nil
	}
	free.Store(26 << 20)
	if err := try(three); !errors.Is(err, journal.ErrFull) || !strings.Contains(err.Error(), cfg.Dir) {
		t.Errorf("error %v", err)
	}
	free.Store(1 << 30)
	broken := errors.New("broken")
	if err := try(func(w io.Writer) error { return errors.Join(three(w), broken) }); !errors.Is(err, broken) {
		t.Errorf("error %v", err)
	}
	if names := list(); len(names) > 0 {
		t.Errorf("failed snapshots have left %v", names)
	}
	if err := try(three); err != nil {
		t.Fatal(err)
	}
	if names := list(); len(names) != 1 {
		t.Errorf("snapshots: %v", names)
	}
	commit(t, j, numbered(10, 20)...)
}
