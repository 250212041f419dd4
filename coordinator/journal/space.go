// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"time"
)

// There are two defences against a full disk. Below LowSpace free bytes,
// CheckSpace refuses new work, and leaves the rest for the results of running
// work and for the snapshots that free space. If that is used up too, perhaps
// by other programs, a write that fails for lack of space is retried until it
// succeeds: the node stalls, and nothing that was acknowledged is at risk. The
// leader of a cluster steps down first, so that a node with space takes over.
//
// A failed fsync is never retried, since pages may be lost by then. Only a
// refused write or file growth is, before any page was put in use; bbolt has
// rolled the transaction back.

// diskFullRetry is the time between retries of a write on a full disk.
const fullPause = 250 * time.Millisecond

// isDiskFull reports whether err is a lack of space after which a retry is
// safe.
func isFull(err error) bool {
	if err == nil {
		return false
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		full := errors.Is(path.Err, syscall.ENOSPC) || errors.Is(path.Err, syscall.EDQUOT) || errors.Is(path.Err, syscall.EFBIG)
		return full && (path.Op == "write" || path.Op == "truncate")
	}
	// bbolt passes on the text alone when the file cannot grow.
	text := err.Error()
	if !strings.HasPrefix(text, "file resize error: ") {
		return false
	}
	for _, e := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG} {
		if strings.HasSuffix(text, ": "+e.Error()) {
			return true
		}
	}
	return false
}

// CheckSpace implements Journal.
func (j *Raft) CheckSpace() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lowSpace
}

// measure updates the free space and the result of check.
func (j *Raft) checkSpace() {
	if j.cfg.LowSpace < 0 {
		return
	}
	free, size, err := j.cfg.space(j.cfg.Dir)
	if err != nil {
		j.cfg.Logger.Debug("journal: free space unknown", "error", err)
		return
	}
	// Hysteresis: recovering takes a quarter more, or the state would flip with
	// every write.
	kept := min(uint64(j.cfg.LowSpace), size/10)
	need := kept
	j.mu.Lock()
	defer j.mu.Unlock()
	was := j.lowSpace != nil
	if was {
		need += need / 4
	}
	j.free, j.lowSpace = free, nil
	if free < need {
		where := ""
		if !j.cfg.alone {
			where = " of coordinator " + j.cfg.NodeID
		}
		j.lowSpace = fmt.Errorf("%w: the file system of %s%s has %s free, and %s are kept for the work in progress; remove what is not needed there: new work is taken again, by itself, when %s are free",
			ErrFull, j.cfg.Dir, where, bytesText(free), bytesText(kept), bytesText(kept+kept/4))
	}
	j.kept = kept
	if low := j.lowSpace != nil; low != was {
		j.cfg.Logger.Warn("journal: disk space", "low", low, "free", free, "kept", kept)
	}
}

// checkSnapshot refuses to write a snapshot into the last quarter of the
// reserved space. The log needs that space, and works without the snapshot.
func (j *Raft) snapshotRoom() error {
	if j.cfg.LowSpace < 0 {
		return nil
	}
	free, size, err := j.cfg.space(j.cfg.Dir)
	if err != nil {
		return nil // the write itself will tell
	}
	if kept := min(uint64(j.cfg.LowSpace), size/10); free < kept/4 {
		return fmt.Errorf("%w: %s has %s free, too little for a snapshot beside the log", ErrFull, j.cfg.Dir, bytesText(free))
	}
	return nil
}

// bytesText formats a size, precisely enough for a small disk.
func bytesText(n uint64) string {
	switch {
	case n >= 10<<20:
		return fmt.Sprintf("%d MiB", n>>20)
	case n >= 10<<10:
		return fmt.Sprintf("%d KiB", n>>10)
	default:
		return fmt.Sprintf("%d bytes", n)
	}
}
