// SPDX-License-Identifier: Apache-2.0

package journal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/coordinator/journal"
)

// backedUp makes a journal with what is asked for and a backup of it.
func backedUp(t testing.TB, snapshot bool) (backup []byte, want []journal.Record) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "journal")
	j, _ := openLeading(t, journal.RaftConfig{Dir: dir, TrailingRecords: 5})
	commit(t, j, numbered(0, 100)...)
	if snapshot {
		cut(t, j, "one hundred")
	}
	commit(t, j, numbered(100, 150)...)
	var b bytes.Buffer
	info, err := j.Backup(context.Background(), &b)
	if err != nil {
		t.Fatal(err)
	}
	if info.LastIndex != j.Stats().DeliveredIndex || (info.SnapshotIndex > 0) != snapshot {
		t.Fatalf("backup %+v, stats %+v", info, j.Stats())
	}
	commit(t, j, numbered(150, 160)...) // not in it
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	all, err := reopen(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes(), all[:len(all)-10]
}

func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprintf("snapshot=%v", snapshot), func(t *testing.T) {
			t.Parallel()
			backup, want := backedUp(t, snapshot)
			if info, err := journal.VerifyBackup(bytes.NewReader(backup)); err != nil || info.Node != "0" || info.Format != 1 {
				t.Fatalf("%+v: %v", info, err)
			}
			dir := filepath.Join(t.TempDir(), "new")
			if _, err := journal.Restore(dir, "x", "127.0.0.1:7480", bytes.NewReader(backup)); err != nil {
				t.Fatal(err)
			}
			j, err := journal.OpenRaft(journal.RaftConfig{Dir: dir, NodeID: "x"})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = j.Close() }) // its error is tested elsewhere
			_, got := awaitKind(t, j, journal.EventLeading)
			if d := cmp.Diff(want, got); d != "" {
				t.Fatalf("(-before +restored)\n%.2000s", d)
			}
			commit(t, j, numbered(150, 160)...)
			if _, err := journal.Restore(dir, "x", "a:1", bytes.NewReader(backup)); err == nil || !strings.Contains(err.Error(), "not empty") {
				t.Errorf("restore over a journal: %v", err)
			}
		})
	}
}

func TestRestoreAndAppend(t *testing.T) {
	t.Parallel()
	for _, snapshot := range []bool{false, true} {
		backup, want := backedUp(t, snapshot)
		dir := filepath.Join(t.TempDir(), "new")
		last := func(journal.BackupInfo) (uint32, []byte, error) { return 2, []byte("last"), nil }
		if _, err := journal.RestoreAndAppend(dir, "x", "127.0.0.1:7480", bytes.NewReader(backup), last); err != nil {
			t.Fatal(err)
		}
		j, err := journal.OpenRaft(journal.RaftConfig{Dir: dir, NodeID: "x", Formats: journal.Formats{Min: 1, Max: 2}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = j.Close() }) // its error is tested elsewhere
		_, got := awaitKind(t, j, journal.EventLeading)
		want = append(want, journal.Record{Index: want[len(want)-1].Index + 3, Data: []byte("last")})
		if d := cmp.Diff(want, got); d != "" {
			t.Fatalf("(-want +restored)\n%.2000s", d)
		}
	}
}

// TestBackupDamaged: a backup with any bit flipped or any end missing is refused,
// and nothing is left of the attempt.
func TestBackupDamaged(t *testing.T) {
	t.Parallel()
	backup, _ := backedUp(t, true)
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 0))
	for i := range 200 {
		bad := bytes.Clone(backup)
		if i%2 == 0 {
			bad = bad[:rng.IntN(len(bad))]
		} else {
			bit := rng.IntN(len(bad) * 8)
			bad[bit/8] ^= 1 << (bit % 8)
		}
		if _, err := journal.VerifyBackup(bytes.NewReader(bad)); err == nil {
			t.Fatalf("seed %d, attempt %d: accepted", seed, i)
		}
		if i > 5 {
			continue // each is a few fsyncs
		}
		dir := filepath.Join(t.TempDir(), "new")
		if _, err := journal.Restore(dir, "x", "a:1", bytes.NewReader(bad)); err == nil {
			t.Fatalf("seed %d, attempt %d: restored", seed, i)
		}
		left, err := os.ReadDir(dir)
		if err != nil || slices.ContainsFunc(left, func(e os.DirEntry) bool { return !strings.HasPrefix(e.Name(), "LOCK") }) {
			t.Fatalf("left behind: %v, %v", left, err)
		}
	}
}

// TestBackupOfACluster restores one of three nodes as a cluster of one, which
// others join.
//
//test:system
func TestBackupOfACluster(t *testing.T) {
	t.Parallel()
	c := newTrio(t, 3, journal.RaftConfig{})
	c.put(10)
	var b bytes.Buffer
	l := c.leader()
	info, err := l.j.Backup(context.Background(), &b)
	if err != nil || len(info.Members) != 3 {
		t.Fatalf("%+v: %v", info, err)
	}
	c.agree()
	for _, n := range c.nodes {
		n.kill()
	}
	first, second := newNode(t, "x"), newNode(t, "y")
	if _, err := journal.Restore(first.dir, "x", "127.0.0.1:1", &b); err != nil {
		t.Fatal(err)
	}
	c.nodes = []*node{first.start(false), second.start(true)}
	c.admit(second, true)
	c.put(5)
	c.agree()
}

func TestBackupCancelled(t *testing.T) {
	t.Parallel()
	j, _ := openLeading(t, journal.RaftConfig{Dir: t.TempDir()})
	commit(t, j, numbered(0, 10)...)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := j.Backup(ctx, &bytes.Buffer{}); !errors.Is(err, context.Canceled) {
		t.Fatalf("cancelled: %v", err)
	}
	cut(t, j, "ten") // it is over
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := j.Backup(context.Background(), &bytes.Buffer{}); !errors.Is(err, journal.ErrClosed) {
		t.Fatalf("closed: %v", err)
	}
}

func FuzzVerifyBackup(f *testing.F) {
	for _, snapshot := range []bool{false, true} {
		b, _ := backedUp(f, snapshot)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := journal.VerifyBackup(bytes.NewReader(b)); err != nil {
			return
		}
		for n := range len(b) { // only the whole of it is a backup
			if _, err := journal.VerifyBackup(bytes.NewReader(b[:n])); err == nil {
				t.Fatalf("%d of %d bytes were accepted", n, len(b))
			}
			if n > 64 {
				break
			}
		}
	})
}
