// SPDX-License-Identifier: Apache-2.0

package journal_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/sys/dirlock/dirlocktest"
)

func TestJournalInUseOnAnotherMachine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	dirlocktest.Hold(t, journal.LockPath(dir))
	if _, err := journal.OpenRaft(journal.RaftConfig{Dir: dir}); !errors.Is(err, journal.ErrLocked) || !strings.Contains(err.Error(), dirlocktest.Holder) {
		t.Errorf("got %v", err)
	}
	if pid, held, err := journal.Holder(dir); err != nil || !held || pid != "4711 on gpu17" {
		t.Errorf("holder %q, %v, %v", pid, held, err)
	}
}

func TestJournalFailsWhenItsLockIsTaken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j, _ := openLeading(t, journal.RaftConfig{Dir: dir})
	dirlocktest.Hold(t, journal.LockPath(dir))
	for {
		if ev := await(t, j); ev.Kind == journal.EventFailed {
			if !errors.Is(ev.Err, dirlock.ErrLost) {
				t.Errorf("got %v", ev.Err)
			}
			return
		}
	}
}

// A holder that was suspended in the middle of a write finishes it when it wakes up.
func TestLateWriteOfSilentHolderMissesTheJournal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j, _ := openLeading(t, journal.RaftConfig{Dir: dir})
	commit(t, j, numbered(0, 3)...)
	stale, err := os.OpenFile(filepath.Join(dir, "raft.db"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer stale.Close()
	tokens := journal.LockPath(dir) + ".owner"
	if err := errors.Join(j.Close(), os.Rename(filepath.Join(tokens, "free"), filepath.Join(tokens, "abandoned"))); err != nil {
		t.Fatal(err)
	}
	j, before := openLeading(t, journal.RaftConfig{Dir: dir})
	_, err = stale.Write(bytes.Repeat([]byte{0xff}, 1<<16))
	if err := errors.Join(err, j.Close()); err != nil {
		t.Fatal(err)
	}
	if _, after := openLeading(t, journal.RaftConfig{Dir: dir}); len(before) == 0 || len(after) != len(before) {
		t.Errorf("%d records, then %d", len(before), len(after))
	}
}
