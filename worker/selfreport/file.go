// SPDX-License-Identifier: Apache-2.0

package selfreport

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/data/results"
)

const (
	// FileName is the file that a task writes into its working directory.
	FileName = "results.json"
	// maxFileSize is the largest results.json that is read, in bytes. It is far above MaxOutput so that
	// the small values of a large file still count.
	maxFileSize = 256 << 20
	// largeFile is the size, in bytes, above which only two files are read at a time, since each takes up
	// to 16 MiB.
	largeFile = 1 << 20
	// writerTimeout limits the wait for a truncated results.json that another process is still writing, on
	// a shared file system for example. It is read again after each writerPause in which it has changed.
	writerTimeout = time.Second
	writerPause   = 20 * time.Millisecond
)

// largeFiles is a semaphore for the large files that are being read.
var largeFiles = make(chan struct{}, 2)

// openFunc is os.OpenFile, or that of an os.Root.
type openFunc func(path string, flag int, perm os.FileMode) (*os.File, error)

// readObject reads the JSON object in a file. It returns nil without an error if the file has the stamp
// before. A pipe or link that a task has put there must not block the worker or make it read another file.
func readObject(open openFunc, path string, before Stamp) (*results.Object, results.Remarks, Stamp, error) {
	f, err := open(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
	if err != nil {
		if errors.Is(err, syscall.ELOOP) {
			err = errors.New("is a symbolic link")
		}
		return nil, results.Remarks{}, Stamp{}, err
	}
	defer f.Close() // only read
	info, err := f.Stat()
	if err != nil {
		return nil, results.Remarks{}, Stamp{}, err
	}
	stamp := stampOf(info)
	switch {
	case !info.Mode().IsRegular():
		return nil, results.Remarks{}, stamp, errors.New("is not a regular file")
	case stamp == before:
		return nil, results.Remarks{}, stamp, nil
	case info.Size() > maxFileSize:
		return nil, results.Remarks{}, stamp, fmt.Errorf("is larger than %d MiB: write large values to a separate file", maxFileSize>>20)
	case info.Size() > largeFile:
		largeFiles <- struct{}{}
		defer func() { <-largeFiles }()
	}
	o, remarks, err := results.Read(io.LimitReader(f, maxFileSize))
	return o, remarks, stamp, err
}

// Stamp identifies a version of a file. It is compared only with another stamp, never with the clock,
// which may have been set meanwhile. The zero Stamp means no file.
type Stamp struct {
	Inode, Size uint64
	Modified    int64 // Unix time in nanoseconds
}

// StampIn returns the stamp of results.json in dir.
func StampIn(dir string) Stamp {
	info, err := os.Lstat(filepath.Join(dir, FileName))
	if err != nil {
		return Stamp{}
	}
	return stampOf(info)
}

func stampOf(info os.FileInfo) Stamp {
	s := Stamp{Size: uint64(info.Size()), Modified: info.ModTime().UnixNano()}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		s.Inode = st.Ino
	}
	return s
}
