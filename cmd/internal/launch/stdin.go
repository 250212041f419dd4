// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/text/render"
)

const (
	// stdinDir is in the state directory, and holds what `run --stdin` gives to tasks until the
	// command ends.
	stdinDir = "stdin"
	maxStdin = 1 << 30
)

// saveStdin reads standard input to its end into a file that each attempt can open.
func saveStdin(ctx context.Context, l Launcher, from *Source) (path string, err error) {
	switch {
	case from.Command == nil:
		return "", usagef("--stdin is for a command after `--`: in a job file, write `run: PROGRAM < FILE`")
	case len(from.Command) == 0:
		return "", usagef("--stdin is for a command after `--`")
	case from.Remote:
		return "", usagef("--stdin does not work with a coordinator elsewhere: write the input to a file, and run `sh -c 'PROGRAM < FILE'`")
	}
	dir, err := l.Opener.FindDir(true)
	if err != nil {
		return "", err
	}
	dir = filepath.Join(dir, stdinDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	f, err := os.CreateTemp(dir, "")
	if err != nil {
		return "", err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			_ = os.Remove(f.Name())
		}
	}()
	type result struct {
		n   int64
		err error
	}
	read := make(chan result, 1)
	go func() { // leaks when ctx ends: a read from a terminal cannot be interrupted
		n, err := io.Copy(f, io.LimitReader(l.Input, maxStdin+1))
		read <- result{n, err}
	}()
	select {
	case got := <-read:
		if got.err != nil {
			return "", fmt.Errorf("read standard input: %w", got.err)
		}
		if got.n > maxStdin {
			return "", usagef("--stdin: standard input has more than %s: write it to a file, and run `sh -c 'PROGRAM < FILE'`", render.Bytes(maxStdin))
		}
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	return f.Name(), nil
}

// stdinHasData reports whether standard input is a pipe or file with unread data.
func stdinHasData(stdin io.Reader) bool {
	f, ok := stdin.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	switch {
	case err != nil:
		return false
	case info.Mode().IsRegular():
		at, err := f.Seek(0, io.SeekCurrent)
		return err == nil && at < info.Size()
	case info.Mode()&os.ModeNamedPipe != 0:
		fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLIN}}
		_, err := unix.Poll(fds, 0)
		return err == nil && fds[0].Revents&unix.POLLIN != 0
	}
	return false
}
