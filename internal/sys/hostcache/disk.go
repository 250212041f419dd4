// SPDX-License-Identifier: Apache-2.0

package hostcache

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// IsNoSpace reports whether an error is that of a full disk or quota.
func IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

type noSpaceError struct {
	dir, remedy         string
	size, reserve, free int64 // bytes
	cause               syscall.Errno
}

func (e *noSpaceError) Unwrap() error { return e.cause }

func (e *noSpaceError) Error() string {
	host, _ := os.Hostname() // the rest helps without it
	text := fmt.Sprintf("%v in %s on %s", e.cause, e.dir, host)
	if e.size >= 1<<20 && e.cause == syscall.ENOSPC && e.free != math.MaxInt64 {
		text += fmt.Sprintf(" (%d MiB to store, %d MiB free, of which %d must stay)", e.size>>20, e.free>>20, e.reserve>>20)
	}
	return text + ": free some space there, or " + cmp.Or(e.remedy, "set "+DirVariable+" on that host to a folder on a larger disk")
}

// measureDisk returns the size and the free space of the disk of dir in bytes, or MaxInt64 if it does not tell.
func measureDisk(dir string) (size, free int64) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil || s.Blocks == 0 {
		return math.MaxInt64, math.MaxInt64
	}
	return int64(s.Blocks) * int64(s.Bsize), int64(s.Bavail) * int64(s.Bsize) //nolint:unconvert // the types differ from system to system
}

func freeBytes(dir string) int64 {
	_, free := measureDisk(dir)
	return free
}

// IsBeforeBoot reports whether the machine has started since t. What was written before may have been cut short.
func IsBeforeBoot(t time.Time) bool { return time.Since(t) > clock.Since(0) }

// touch notes a use. If that fails, an eviction only comes sooner.
func touch(path string) { _ = os.Chtimes(path, time.Now(), time.Now()) }

// removeTree is os.RemoveAll for a tree that may have read-only directories.
func removeTree(path string) error {
	if err := os.RemoveAll(path); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	_ = filepath.WalkDir(path, func(at string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			_ = os.Chmod(at, 0o700) // RemoveAll reports what stays
		}
		return nil
	})
	return os.RemoveAll(path)
}
