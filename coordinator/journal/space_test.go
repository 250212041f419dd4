// SPDX-License-Identifier: Apache-2.0

package journal_test

import (
	"errors"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/coordinator/journal"
)

// TestLowSpace: CheckSpace refuses below the level, and allows again some way
// above it; the journal itself goes on.
func TestLowSpace(t *testing.T) {
	t.Parallel()
	var free atomic.Uint64
	free.Store(1 << 30)
	cfg := journal.RaftConfig{Dir: t.TempDir(), LowSpace: 100 << 20}
	cfg.SetSpace(func(string) (uint64, uint64, error) { return free.Load(), 10 << 30, nil })
	j, _ := openLeading(t, cfg)
	n := 0
	until := func(low bool) {
		t.Helper()
		for (j.CheckSpace() != nil) != low || j.Stats().LowSpace != low {
			n++
			commit(t, j, []byte("work that goes on"))
			if n > 100000 {
				t.Fatalf("free %d: low is not %v", free.Load(), low)
			}
		}
	}
	until(false)
	free.Store(100<<20 - 1)
	until(true)
	if err := j.CheckSpace(); !errors.Is(err, journal.ErrFull) || !strings.Contains(err.Error(), "99 MiB free") {
		t.Errorf("error %v", err)
	}
	free.Store(200 << 20)
	until(false)
	if j.Stats().FreeBytes != 200<<20 {
		t.Errorf("stats %+v", j.Stats())
	}
}

// full is a disk without room, as long as it is set.
type full struct{ atomic.Bool }

func (f *full) inject(op string) error {
	if f.Load() && op == "write" {
		return &fs.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}
	}
	return nil
}

// TestFullDiskStalls: a lone node waits for room, and loses nothing.
func TestFullDiskStalls(t *testing.T) {
	t.Parallel()
	var disk full
	cfg := journal.RaftConfig{Dir: t.TempDir()}
	cfg.Inject(disk.inject)
	j, _ := openLeading(t, cfg)
	commit(t, j, numbered(0, 10)...)
	disk.Store(true)
	for _, d := range numbered(10, 20) {
		if err := j.Propose(d); err != nil {
			t.Fatal(err)
		}
	}
	for !j.Stats().Stalled {
		if ev, ok := j.Next(); ok {
			t.Fatalf("event %+v", ev)
		}
	}
	disk.Store(false)
	for n := 0; n < 10; {
		ev := await(t, j)
		if !ev.Own {
			t.Fatalf("event %+v", ev)
		}
		n += len(ev.Records)
	}
	if j.Stats().Stalled {
		t.Error("still stalled")
	}
	disk.Store(true)
	if err := j.Propose([]byte("undecided")); err != nil {
		t.Fatal(err)
	}
	for !j.Stats().Stalled {
		if ev, ok := j.Next(); ok {
			t.Fatalf("event %+v", ev)
		}
	}
	if err := j.Close(); err != nil { // does not wait for room
		t.Fatal(err)
	}
}

// TestFullLeaderStepsDown: of three, another one takes over from a leader without
// room, and the full one has everything when there is some.
//
//test:system
func TestFullLeaderStepsDown(t *testing.T) {
	t.Parallel()
	c := newTrio(t, 3, journal.RaftConfig{})
	disks := map[*node]*full{}
	for _, n := range c.nodes { // with disks that can be full
		n.kill()
		disks[n] = &full{}
		n.cfg.Inject(disks[n].inject)
		n.start(false)
		c.admit(n, false)
	}
	c.put(5)
	bad := c.leader()
	disks[bad].Store(true)
	if err := bad.j.Propose([]byte("undecided")); err != nil && !errors.Is(err, journal.ErrNotLeader) {
		t.Fatal(err)
	}
	bad.until("steps down", func() bool { return !bad.leading })
	c.put(10, bad)
	disks[bad].Store(false)
	c.agree()
}

// TestLowCluster: where no member has room, somebody leads after all, and goes on
// with what runs; and leadership is handed to the member that is named.
//
//test:system
func TestLowCluster(t *testing.T) {
	t.Parallel()
	cfg := journal.RaftConfig{LowSpace: 100 << 20}
	cfg.SetSpace(func(string) (uint64, uint64, error) { return 1 << 20, 10 << 30, nil })
	c := newTrio(t, 3, cfg)
	c.put(5)
	old := c.leader()
	old.kill()
	c.put(5)
	old.start(false)
	c.admit(old, false)
	c.agree()
	for {
		l := c.leader()
		next := c.nodes[0]
		if next == l {
			next = c.nodes[1]
		}
		if err := l.j.CheckSpace(); !errors.Is(err, journal.ErrFull) || !strings.Contains(err.Error(), l.dir) || !strings.Contains(err.Error(), "coordinator "+l.id) {
			t.Fatalf("error %v", err)
		}
		led, all := next.stints(), c.stints()
		if err := l.j.TransferTo(t.Context(), next.id); err != nil {
			t.Log(err) // a machine that is slower than an election: again
			continue
		}
		c.until("somebody leads", func() bool { return c.stints() > all })
		if next.stints() > led {
			break
		}
	}
	if err := c.leader().j.TransferTo(t.Context(), "nobody"); !errors.Is(err, journal.ErrUnknownMember) {
		t.Errorf("error %v", err)
	}
	c.put(5)
	c.agree()
}
