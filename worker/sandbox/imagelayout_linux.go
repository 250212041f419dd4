// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

// taskPaths are the paths of the node that a task needs in its image, besides those that all tasks see.
type taskPaths struct {
	// Dir is its working directory, and Sockets the directory of its socket; empty: visible anyway.
	Dir, Sockets string
	Shown        []string
}

func (p *taskPaths) equal(q *taskPaths) bool {
	return p.Dir == q.Dir && p.Sockets == q.Sockets && slices.Equal(p.Shown, q.Shown)
}

// imageLayout is a mount namespace whose root is an image.
type imageLayout struct {
	key   string // runner.Container.Key
	paths taskPaths
	dir   string // on the worker's disk, with all that tasks write
	ns    *os.File
	// startDir is runner.Container.Directory.
	startDir string
	// upper is the layer with the changes of tasks; nil: they can make none. empty is its first status.
	upper     *os.File
	empty     unix.Stat_t
	scratches []*scratch
	sources   []fileVersion
	look      runner.Lookup
	// firstListed is when upper was first found empty. ctimeSuffices: it still was a ctimeTick later.
	firstListed   time.Time
	ctimeSuffices bool

	// Guarded by layoutCache.mu.
	processes int // that run in it
	taskPID   int // the one of them beside which the others run
	idleSince time.Time
}

// fileVersion identifies a file of the node that a layout has mounted or copied. The fields are exported for gob.
type fileVersion struct {
	Path     string
	Dev, Ino uint64
	Modified unix.Timespec // only of a copied one, or of the image
}

func versionOf(path string, withTime bool) fileVersion {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return fileVersion{Path: path}
	}
	v := fileVersion{Path: path, Dev: st.Dev, Ino: st.Ino}
	if withTime {
		v.Modified = st.Mtim
	}
	return v
}

// isOutdated reports whether the file was replaced, so that a mount still shows the old one.
func (v fileVersion) isOutdated() bool { return versionOf(v.Path, v.Modified != unix.Timespec{}) != v }

// isAsNew reports whether another task can use the layout without a reset. It changes no file.
func (l *imageLayout) isAsNew() bool {
	return !l.isWritten() && !slices.ContainsFunc(l.scratches, (*scratch).isDirty) && !slices.ContainsFunc(l.sources, fileVersion.isOutdated)
}

// reset prepares the layout for another task, and returns false if that needs a new one. The upper layer
// of a mounted overlay must not be cleaned (Linux 6.12, Documentation/filesystems/overlayfs.rst, "Changes
// to underlying filesystems").
func (l *imageLayout) reset() bool {
	if l.isWritten() || slices.ContainsFunc(l.sources, fileVersion.isOutdated) {
		return false
	}
	for _, s := range l.scratches {
		if s.wipe() != nil {
			return false
		}
	}
	return true
}

// ctimeTick is longer than the steps of the ctime on any file system that holds an upper layer.
const ctimeTick = 1100 * time.Millisecond

// isWritten reports whether a task has changed anything in the image. But for a new layout it is one fstat.
func (l *imageLayout) isWritten() bool {
	if l.upper == nil {
		return false
	}
	fd := int(l.upper.Fd())
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Ctim != l.empty.Ctim || st.Mode != l.empty.Mode {
		return true
	}
	if l.ctimeSuffices {
		return false
	}
	now := time.Now()
	// Before Linux 6.13 a change within the same clock tick leaves the ctime as it is.
	var buf [512]byte
	if _, err := unix.Seek(fd, 0, 0); err != nil {
		return true
	}
	n, err := unix.Getdents(fd, buf[:])
	if err != nil {
		return true
	}
	if _, names, _ := unix.ParseDirent(buf[:n], 1, nil); names > 0 {
		return true
	}
	if l.firstListed.IsZero() {
		l.firstListed = now
	}
	l.ctimeSuffices = now.Sub(l.firstListed) > ctimeTick
	return false
}

// remove blocks until the mounts and files are gone.
func (l *imageLayout) remove() error {
	l.closeFiles()
	return os.RemoveAll(l.dir)
}

func (l *imageLayout) closeFiles() {
	for _, s := range l.scratches {
		s.close()
	}
	for _, f := range []*os.File{l.upper, l.ns} {
		if f != nil {
			_ = f.Close() // only read; with the namespace the kernel takes the mounts away
		}
	}
}
