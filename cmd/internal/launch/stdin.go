// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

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
	dir, err := makeStdinDir(l)
	if err != nil {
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

func makeStdinDir(l Launcher) (string, error) {
	dir, err := l.Opener.FindDir(true)
	if err != nil {
		return "", err
	}
	dir = filepath.Join(dir, stdinDir)
	return dir, os.MkdirAll(dir, 0o700)
}

// linkStdin returns a path by which a task can open this command's standard input, or "" if that has no data. Unlike saveStdin it
// reads nothing, so a loop around the command keeps its list unless the program takes it.
func linkStdin(l Launcher, from *Source) (string, error) {
	if from.Remote || from.DryRun || !stdinHasData(l.Input) {
		return "", nil
	}
	own := fmt.Sprintf("/proc/%d/fd/0", os.Getpid())
	target, _ := os.Readlink(own) // empty without /proc
	info, err := os.Stat(own)
	canBeOpened := err == nil && (info.Mode().IsRegular() || strings.HasPrefix(target, "pipe:")) // a named pipe would wait for a writer
	if !canBeOpened {
		return "", nil
	}
	dir, err := makeStdinDir(l)
	if err != nil {
		return "", err
	}
	link := filepath.Join(dir, rand.Text())
	return link, os.Symlink(own, link)
}

// stdinHasData reports whether standard input is a pipe with data, or a file of which nothing has been read.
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
		return err == nil && at == 0 && info.Size() > 0
	case info.Mode()&os.ModeNamedPipe != 0:
		fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLIN}}
		_, err := unix.Poll(fds, 0)
		return err == nil && fds[0].Revents&unix.POLLIN != 0
	}
	return false
}
