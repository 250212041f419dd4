// SPDX-License-Identifier: Apache-2.0

package output

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// segment is one pair of files.
type segment struct {
	// entries counts the attempts with output in it.
	entries int
	// current is set while a slot writes to it; it is then kept even without entries.
	current bool
	// dirty is set if it has grown since the last Sync.
	dirty bool
}

func segmentPath(dir string, seg uint32, stream Stream) string {
	suffix := ".out"
	if stream == Stderr {
		suffix = ".err"
	}
	return filepath.Join(dir, fmt.Sprintf("%06d%s", seg, suffix))
}

// segmentID reads the number in the name of a segment file, or of its notes.
func segmentID(name string) (uint32, bool) {
	name = strings.TrimSuffix(name, timesSuffix)
	base, ok := strings.CutSuffix(name, ".out")
	if !ok {
		if base, ok = strings.CutSuffix(name, ".err"); !ok {
			return 0, false
		}
	}
	id, err := strconv.ParseUint(base, 10, 32)
	return uint32(id), err == nil && id > 0 && base == fmt.Sprintf("%06d", id)
}

func openSegment(dir string, ref Ref, segment uint32, stream Stream) (*os.File, error) {
	f, err := os.Open(segmentPath(dir, segment, stream))
	if errors.Is(err, fs.ErrNotExist) {
		// Removed with its job after the lookup, or deleted from outside.
		err = fmt.Errorf("%s: its segment %d is gone: %w", ref, segment, ErrNotFound)
	}
	return f, err
}

// openAppend is os.OpenFile without the os.File, which would put a finalizer on a
// descriptor that others use.
func openAppend(path string, flags int) (int, error) {
	for {
		fd, err := syscall.Open(path, flags|syscall.O_WRONLY|syscall.O_APPEND|syscall.O_CLOEXEC, 0o600)
		if err == syscall.EINTR {
			continue
		}
		if err != nil {
			return -1, &os.PathError{Op: "open", Path: path, Err: err}
		}
		return fd, nil
	}
}

// span is a part of a segment file.
type span struct {
	segment  uint32
	off, end int64
}

func (sp *span) length() int64 { return sp.end - sp.off }

func (sp *span) skip(from int64) {
	if from < 0 {
		sp.off = max(sp.off, sp.end+from)
		return
	}
	// Not off+from: it could overflow.
	if from > sp.end-sp.off {
		from = sp.end - sp.off
	}
	sp.off += from
}
