// SPDX-License-Identifier: Apache-2.0

package taskdisk

import (
	"io/fs"
	"time"

	"github.com/volley-batch/volley/worker/diskspace"
)

// Process is the running process of a task. The guard calls its functions from any goroutine.
type Process struct {
	Job        uint64
	IsRank     bool
	LimitBytes int64  // 0: none
	Dir        string // its own working directory; empty: it has none
	// IsInput reports whether the worker has put a path into Dir. Such a file counts only once it is changed.
	IsInput func(path string) bool
	// PID returns 0 while that is not known.
	PID func() int
	// TmpDir returns the directory with its private temporary files; empty: it has none.
	TmpDir func(pid int) string
	// Kill must not block. It is not called after End.
	Kill func(reason string)

	began time.Time

	// Guarded by Guard.looking.
	mostFree diskspace.Free // since it began
	// Its limit is checked again at recountAt, or when fewer than recountBelow bytes are free.
	recountAt    time.Time
	recountBelow int64
	blame        Blame
	shortAt      time.Time // when the disk was last seen short of space
	hasEnded     bool      // so its files are no longer temporary
}

func (p *Process) countNamedFiles() usage {
	u := usage{seen: map[uint64]bool{}}
	u.addTree(p.Dir, p.isUnchangedInput)
	u.addTree(p.TmpDir(p.PID()), nil)
	return u
}

func (p *Process) isUnchangedInput(path string, info fs.FileInfo) bool {
	return info.ModTime().Before(p.began) && p.IsInput(path)
}

// noteFree takes a reading of the disk, and forgets a shortage that is long over.
func (p *Process) noteFree(free diskspace.Free, isShort bool, now time.Time) {
	p.mostFree = diskspace.Free{Bytes: max(p.mostFree.Bytes, free.Bytes), Inodes: max(p.mostFree.Inodes, free.Inodes)}
	if isShort {
		p.shortAt = now
	} else if now.Sub(p.shortAt) > blameLasts {
		p.blame = Nobody
	}
}

func (p *Process) isLimitDue(free diskspace.Free, now time.Time) bool {
	return p.LimitBytes > 0 && (!now.Before(p.recountAt) || free.Bytes < p.recountBelow)
}
