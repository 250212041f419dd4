// SPDX-License-Identifier: Apache-2.0

package tasksocket

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/limit"
)

const (
	// maxPath is the longest path, in bytes, that fits into a socket address on every system.
	maxPath = 103
	// backlog is how many connections may wait to be accepted: 128 agents of mpirun connect at once.
	backlog = 256
)

// Dir is a directory of sockets. It is safe for concurrent use.
type Dir struct {
	Path      string
	temporary bool // Close removes it

	mu   sync.Mutex
	next int // number of the next socket
}

// Fits reports whether the path of dir is short enough for sockets in it.
func Fits(dir string) bool { return len(dir)+len("/0000.sock") <= maxPath }

// OpenDir creates the directory want. If want is empty it creates fallback, or a temporary directory if
// the path of fallback is too long.
func OpenDir(want, fallback string) (*Dir, error) {
	d := &Dir{Path: want}
	if d.Path == "" {
		d.Path = fallback
	}
	if !Fits(d.Path) {
		if want != "" {
			return nil, fmt.Errorf("worker: socket directory %q: the path is too long for a unix socket (%d bytes); name a shorter one", want, len(want))
		}
		dir, err := os.MkdirTemp("", "volley-")
		if err != nil {
			return nil, fmt.Errorf("worker: socket directory: %w", err)
		}
		d.Path, d.temporary = dir, true
	}
	if err := os.MkdirAll(d.Path, 0o700); err != nil {
		return nil, fmt.Errorf("worker: socket directory: %w", err)
	}
	return d, nil
}

// Close removes the directory if it is temporary.
func (d *Dir) Close() error {
	if d.temporary {
		return os.RemoveAll(d.Path)
	}
	return nil
}

// Reserve keeps Listen from reusing the socket at path, which belongs to an adopted task. Call it before
// the first Listen.
func (d *Dir) Reserve(path string) {
	base, ok := strings.CutSuffix(filepath.Base(path), ".sock")
	if n, err := strconv.Atoi(base); ok && err == nil && n >= d.next && n < 1<<20 {
		d.next = n + 1
	}
}

// Listen creates a socket for a new slot.
func (d *Dir) Listen() (*Socket, error) {
	d.mu.Lock()
	n := d.next
	d.next++
	d.mu.Unlock()
	return listenAt(filepath.Join(d.Path, strconv.Itoa(n)+".sock"), nil)
}

// Replace closes the socket of an idle slot, and listens at its path anew. After an error the old one stays.
func (d *Dir) Replace(old *Socket) (*Socket, error) {
	if err := os.MkdirAll(d.Path, 0o700); err != nil {
		return nil, fmt.Errorf("worker: socket directory: %w", err)
	}
	s, err := listenAt(old.Path, nil)
	if err == nil {
		old.Close(true) // the path is the new one's
	}
	return s, err
}

// Resume takes over the socket of a task that an earlier agent started, with what the task has reported so
// far. The socket is open, as after Begin and SetTask. With hasRows, rows wait for SetRows.
func Resume(path string, hasRows bool, asker limit.Requester, shell RemoteShell) (*Socket, error) {
	return listenAt(path, func(s *Socket) {
		s.open, s.persist, s.rowsLate, s.saverAway = true, true, hasRows, true
		s.report.MergeLineFile(path + LinesSuffix)
		s.SetTask(asker, shell)
	})
}

// listenAt calls resume, unless it is nil, before the first connection is accepted.
func listenAt(path string, resume func(*Socket)) (*Socket, error) {
	l, err := replaceUnix(path, resume != nil)
	if err != nil {
		return nil, fmt.Errorf("worker: task socket %s: %w", path, err)
	}
	raw, err := l.SyscallConn()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("worker: task socket: %w", err), l.Close())
	}
	s := &Socket{Variable: "VOLLEY_SOCKET=" + path, Path: path, linesPath: path + LinesSuffix, linesSize: -1, listener: l, raw: raw, conns: make(map[net.Conn]struct{})}
	if resume != nil {
		resume(s)
	}
	s.idle = sync.NewCond(&s.mu)
	s.loop.Go(s.acceptLoop)
	return s, nil
}

// replaceUnix listens at path and replaces a socket that an earlier process left there, which is safe
// because the data directory is locked. With keepOwner the replacement is atomic and keeps owner and mode:
// a task is using the socket, possibly as another user.
func replaceUnix(path string, keepOwner bool) (*os.File, error) {
	var old unix.Stat_t
	if !keepOwner || unix.Lstat(path, &old) != nil || old.Mode&unix.S_IFMT != unix.S_IFSOCK {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		return listenUnix(path)
	}
	fresh := path[:len(path)-1] + "~" // same length: a longer path may not fit
	if err := os.Remove(fresh); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	l, err := listenUnix(fresh)
	if err != nil {
		return nil, err
	}
	err = os.Chmod(fresh, os.FileMode(old.Mode&0o777))
	if err == nil && int(old.Uid) != os.Geteuid() {
		err = os.Lchown(fresh, int(old.Uid), int(old.Gid))
	}
	if err == nil {
		err = os.Rename(fresh, path)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close(), os.Remove(fresh))
	}
	return l, nil
}

// listenUnix is like net.ListenUnix, but returns a file whose readiness can be awaited without accepting.
// The listeners of package net do not allow that.
func listenUnix(path string) (*os.File, error) {
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	if err = syscall.SetNonblock(fd, true); err == nil {
		err = os.NewSyscallError("bind", syscall.Bind(fd, &syscall.SockaddrUnix{Name: path}))
	}
	if err == nil {
		err = os.NewSyscallError("listen", syscall.Listen(fd, backlog))
	}
	if err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	return os.NewFile(uintptr(fd), path), nil
}
