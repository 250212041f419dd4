// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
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
const diskFullRetry = 250 * time.Millisecond

// isDiskFull reports whether err is a lack of space after which a retry is
// safe.
func isDiskFull(err error) bool {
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

// spaceMonitor tracks the free space of the journal's file system. It is safe for
// concurrent use.
type spaceMonitor struct {
	cfg *RaftConfig

	mu   sync.Mutex
	low  error  // wraps ErrFull; nil while there is enough space
	free uint64 // bytes, as last measured
	kept uint64 // bytes that are reserved for work in progress
}

// check returns an error that wraps ErrFull if space was low at the last measure.
func (m *spaceMonitor) check() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.low
}

// stats returns the results of the last measure.
func (m *spaceMonitor) stats() (free, kept uint64, low bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.free, m.kept, m.low != nil
}

// measure updates the free space and the result of check.
func (m *spaceMonitor) measure() {
	if m.cfg.LowSpace < 0 {
		return
	}
	free, size, err := m.cfg.space(m.cfg.Dir)
	if err != nil {
		m.cfg.Logger.Debug("journal: free space unknown", "error", err)
		return
	}
	// Hysteresis: recovering takes a quarter more, or the state would flip with
	// every write.
	kept := min(uint64(m.cfg.LowSpace), size/10)
	need := kept
	m.mu.Lock()
	defer m.mu.Unlock()
	was := m.low != nil
	if was {
		need += need / 4
	}
	m.free, m.low = free, nil
	if free < need {
		where := ""
		if !m.cfg.alone {
			where = " of coordinator " + m.cfg.NodeID
		}
		m.low = fmt.Errorf("%w: the file system of %s%s has %s free, and %s are reserved for work in progress; free some space there: new work is accepted again once %s are free",
			ErrFull, m.cfg.Dir, where, bytesText(free), bytesText(kept), bytesText(kept+kept/4))
	}
	m.kept = kept
	if low := m.low != nil; low != was {
		m.cfg.Logger.Warn("journal: disk space", "low", low, "free", free, "kept", kept)
	}
}

// checkSnapshot refuses to write a snapshot into the last quarter of the
// reserved space. The log needs that space, and works without the snapshot.
func (m *spaceMonitor) checkSnapshot() error {
	if m.cfg.LowSpace < 0 {
		return nil
	}
	free, size, err := m.cfg.space(m.cfg.Dir)
	if err != nil {
		return nil // the write itself will tell
	}
	if kept := min(uint64(m.cfg.LowSpace), size/10); free < kept/4 {
		return fmt.Errorf("%w: %s has %s free, too little for a snapshot beside the log", ErrFull, m.cfg.Dir, bytesText(free))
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
