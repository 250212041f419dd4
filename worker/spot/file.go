// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"time"
)

// fileInterval is how often the file is read, which costs microseconds. Notification by the kernel
// would need a dependency, and does not work on NFS.
const fileInterval = 250 * time.Millisecond

// fileSource takes notices from Config.File.
type fileSource struct {
	path string
	log  *slog.Logger
}

func (s *fileSource) Name() string { return "file" }

// fileState is what was found at the path. The zero value: there is no file.
type fileState struct {
	exists bool
	text   string
	failed string // why the text could not be read
}

// Watch acts on what it has read twice in a row, since the first may be half written.
func (s *fileSource) Watch(ctx context.Context, notify func([]Notice)) {
	var before, reported fileState
	health := newHealth(s.log.With("source", "file"))
	pollEvery(ctx, fileInterval, func() {
		now, err := s.readState()
		health.noteResult(s.path, err)
		if err != nil {
			return
		}
		settled := now == before
		before = now
		if !settled || now == reported {
			return
		}
		reported = now
		if !now.exists {
			notify(nil)
			return
		}
		list, err := parseNoticeText(now.text, time.Now())
		if now.failed != "" {
			list, _ = parseNoticeText("0s", time.Now())
			err = errors.New(now.failed)
		}
		if err != nil {
			s.log.Error("malformed notice; treating it as an immediate shutdown", "source", "file", "path", s.path, "error", err)
		}
		notify(list)
	})
}

// readState returns an error when it cannot tell whether there is a file.
func (s *fileSource) readState() (fileState, error) {
	info, err := os.Stat(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return fileState{}, nil
	}
	if err != nil {
		return fileState{}, err
	}
	if !info.Mode().IsRegular() {
		return fileState{exists: true, failed: "not a regular file"}, nil // opening a pipe could block for ever
	}
	f, err := os.Open(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return fileState{}, nil
	}
	if err != nil {
		return fileState{exists: true, failed: err.Error()}, nil
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxLine))
	if err != nil {
		return fileState{exists: true, failed: err.Error()}, nil
	}
	return fileState{exists: true, text: string(text)}, nil
}
