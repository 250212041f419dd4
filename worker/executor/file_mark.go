// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"encoding/binary"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A mark is renewed at intervals of a tenth of its process's age, within these bounds.
const (
	minRenewalInterval = 20 * time.Millisecond
	maxRenewalInterval = 500 * time.Millisecond
	// renewalMargin is how late a renewal may be.
	renewalMargin = 50 * time.Millisecond
)

// markContent is what a mark's file holds. Its times are those of the file system, in Unix nanoseconds.
type markContent struct {
	// Began is when the process was about to start.
	Began int64
	// Lease is how soon the worker will write the mark again, if it lives; 0: the process has ended.
	Lease time.Duration
	// Size and Modified are those of the target when the process had ended.
	Size, Modified int64
}

// fileMark is the open, locked record of when a process could write a file that did not exist before it.
type fileMark struct {
	file   *os.File
	target string
	// isAdopted: the process may have ended long before this agent learns of it.
	isAdopted bool

	mu      sync.Mutex // guards what follows, while the mark is renewed
	content markContent
	renewal *time.Timer // nil: it is not renewed
}

func (m *fileMark) read() error {
	return binary.Read(io.NewSectionReader(m.file, 0, int64(binary.Size(m.content))), binary.LittleEndian, &m.content)
}

func (m *fileMark) write() {
	_ = binary.Write(io.NewOffsetWriter(m.file, 0), binary.LittleEndian, m.content) // then the target stays in place
}

// begin precedes the process.
func (m *fileMark) begin() {
	m.content = markContent{}
	m.write()
	if info, err := m.file.Stat(); err == nil {
		m.content.Began = info.ModTime().UnixNano()
	}
	m.startRenewing()
}

// startRenewing keeps the time of the mark near the present, so that it tells when a worker was killed.
func (m *fileMark) startRenewing() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.renewLocked(minRenewalInterval)
}

func (m *fileMark) renewLocked(interval time.Duration) {
	m.content.Lease = interval + renewalMargin
	m.write()
	m.renewal = time.AfterFunc(interval, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.renewal != nil {
			m.renewLocked(min(interval+interval/10, maxRenewalInterval))
		}
	})
}

func (m *fileMark) stopRenewing() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.renewal != nil {
		m.renewal.Stop()
		m.renewal = nil
	}
}

// noteEnd writes down the target as a process that did not succeed has left it. It reports whether there is one to note.
func (m *fileMark) noteEnd(r *Result) bool {
	info, err := os.Lstat(m.target)
	if err != nil {
		return false
	}
	if m.isAdopted && info.ModTime().After(r.StartedAt.Add(r.Duration+maxRenewalInterval)) {
		return false
	}
	m.content = markContent{Began: m.content.Began, Size: info.Size(), Modified: info.ModTime().UnixNano()}
	m.write()
	return true
}

// ownsTarget reports whether the target was written while the process of a mark that was read ran, and not since.
func (m *fileMark) ownsTarget() bool {
	var target unix.Stat_t
	if err := unix.Lstat(m.target, &target); err != nil || target.Mode&unix.S_IFMT != unix.S_IFREG {
		return false
	}
	if target.Mtim.Nano() < m.content.Began { // the process has only moved or linked it there
		return false
	}
	if m.content.Lease == 0 {
		return target.Size == m.content.Size && target.Mtim.Nano() == m.content.Modified
	}
	info, err := m.file.Stat()
	return err == nil && target.Ctim.Nano() <= info.ModTime().Add(m.content.Lease).UnixNano()
}

// close leaves the mark for the next process.
func (m *fileMark) close() {
	_ = syscall.Flock(int(m.file.Fd()), syscall.LOCK_UN) // a process that is being started may have a copy of the descriptor
	_ = m.file.Close()
}
