// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/selfreport"
)

const (
	// maxSocketPath is what fits into a socket address on every system, the
	// end marker included.
	maxSocketPath = 103
	// maxTaskConns bounds the connections of one task at a time: each of its
	// processes may hold one for its permits.
	maxTaskConns = 128
	// backlog is how many may wait to be accepted: mpirun has 128 of its agents
	// connect at once.
	backlog = 256
	// drainTimeout bounds how long the end of a task waits for what it has
	// written: its processes are dead, so the data ends unless one escaped.
	drainTimeout = time.Second
)

// socketDir is where the sockets of the slots lie.
type socketDir struct {
	dir  string
	own  bool // a temporary directory of ours
	keep bool // what tasks say is kept for the next process
	mu   sync.Mutex
	next int
}

// openSocketDir takes the wanted directory, or the default one unless its path
// is too long for a socket.
func openSocketDir(want, fallback string) (*socketDir, error) {
	d := &socketDir{dir: want}
	if d.dir == "" {
		d.dir = fallback
	}
	if len(d.dir)+len("/0000.sock") > maxSocketPath {
		if want != "" {
			return nil, fmt.Errorf("worker: socket directory %q: the path is too long for a unix socket (%d bytes); name a shorter one", want, len(want))
		}
		dir, err := os.MkdirTemp("", "volley-")
		if err != nil {
			return nil, fmt.Errorf("worker: socket directory: %w", err)
		}
		d.dir, d.own = dir, true
	}
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return nil, fmt.Errorf("worker: socket directory: %w", err)
	}
	return d, nil
}

func (d *socketDir) close() error {
	if d.own {
		return os.RemoveAll(d.dir)
	}
	return nil
}

// taskSocket is the socket of one slot, for as long as the agent lives. The
// task that the slot runs is whoever connects: no token is needed, and a task
// that does not use it costs one accept that finds nothing.
type taskSocket struct {
	variable string // VOLLEY_SOCKET=…
	path     string
	listener *os.File
	raw      syscall.RawConn
	loop     sync.WaitGroup

	// lines keeps what was said, for an agent that comes after this one is
	// killed; empty: nobody would. keeps: the present task outlives this one.
	lines string
	keeps bool

	rsh remoteShells

	mu     sync.Mutex
	asker  limit.Requester // the task that runs, or ran last
	saver  *saver.Saver    // of the task that runs; nil: it has no checkpoints
	kept   int             // bytes in lines; below 0: not known
	open   bool            // a task runs
	report selfreport.Report
	conns  map[net.Conn]struct{}
	idle   *sync.Cond // a connection has ended
}

func (d *socketDir) listen() (*taskSocket, error) {
	d.mu.Lock()
	n := d.next
	d.next++
	d.mu.Unlock()
	return d.listenAt(filepath.Join(d.dir, strconv.Itoa(n)+".sock"), false)
}

// listenAt makes a socket at the path, where an earlier process may have had
// one. With resume it is open, to the task that had it then.
func (d *socketDir) listenAt(path string, resume bool) (*taskSocket, error) {
	l, err := replaceUnix(path, resume)
	if err != nil {
		return nil, fmt.Errorf("worker: task socket %s: %w", path, err)
	}
	raw, err := l.SyscallConn()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("worker: task socket: %w", err), l.Close())
	}
	s := &taskSocket{variable: "VOLLEY_SOCKET=" + path, path: path, listener: l, raw: raw, conns: make(map[net.Conn]struct{})}
	if d.keep {
		s.lines, s.kept = path+linesSuffix, -1
	}
	if resume {
		s.open, s.keeps = true, true
		s.report.MergeLineFile(path + linesSuffix)
	}
	s.idle = sync.NewCond(&s.mu)
	s.loop.Go(s.accept)
	return s, nil
}

// reserve keeps new sockets off those of adopted tasks.
func (d *socketDir) reserve(list []*adoptedTask) {
	for _, x := range list {
		base, ok := strings.CutSuffix(filepath.Base(x.socket), ".sock")
		if n, err := strconv.Atoi(base); ok && err == nil && n >= d.next && n < 1<<20 {
			d.next = n + 1
		}
	}
}

// accept serves until the listener is closed.
func (s *taskSocket) accept() {
	// The callback runs whenever the socket may be readable; it waits in the
	// runtime's poller between.
	_ = s.raw.Read(func(fd uintptr) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.take(int(fd))
		return false
	})
}

// take accepts all connections that wait. Both the accepting goroutine and the
// end of a task do it, under mu: so when end finds none waiting and none
// open, nothing that the task has written is left unseen.
func (s *taskSocket) take(fd int) {
	for {
		nfd, err := acceptCloexec(fd)
		if errors.Is(err, syscall.EINTR) || errors.Is(err, syscall.ECONNABORTED) {
			continue
		}
		if err != nil {
			return
		}
		f := os.NewFile(uintptr(nfd), s.path)
		conn, err := net.FileConn(f)
		_ = f.Close() // FileConn has its own copy
		if err != nil {
			continue
		}
		if !s.open || len(s.conns) >= s.most() {
			_ = conn.Close() // no task, or too many: nothing to say to it
			continue
		}
		s.conns[conn] = struct{}{}
		s.loop.Go(func() { s.serve(conn) })
	}
}

// serve reads lines and answers the bad ones. A task that hangs up or does not read
// its answers has said what it has said: all of it counts.
func (s *taskSocket) serve(conn net.Conn) {
	in := lineReader{r: bufio.NewReaderSize(conn, 1024)}
	var permits *limit.LineServer
	mute := false
	tell := func(err error) { mute = mute || !answer(conn, err) }
	for {
		line, err := in.next()
		if errors.Is(err, errLongLine) {
			s.mu.Lock()
			s.report.Remark("VOLLEY_SOCKET: " + err.Error())
			s.mu.Unlock()
			tell(err)
			continue
		}
		if line = bytes.TrimSpace(line); len(line) == 0 {
			if err != nil {
				break
			}
			continue
		}
		if s.remoteShell(conn, line) {
			return
		}
		if limit.IsPermitLine(line) {
			if permits == nil {
				permits = s.permits(conn)
				defer permits.Close() //nolint:revive // once for a connection
			}
			mute = mute || !permits.Serve(line)
			continue
		}
		if bytes.Contains(line, checkpointWord) && s.serveCheckpoint(conn, line) {
			continue
		}
		if err := s.takeLine(conn, line); err != nil {
			tell(err)
		}
	}
	s.mu.Lock()
	delete(s.conns, conn)
	s.idle.Broadcast()
	s.mu.Unlock()
	_ = conn.Close() // the peer has gone, or is to go
}

// takeLine merges what a line says, and answers what is wrong with it.
func (s *taskSocket) takeLine(conn net.Conn, line []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ours := s.conns[conn]; !ours {
		return errors.New("the task has ended")
	}
	err := s.report.MergeLine(line)
	if s.keeps {
		s.keepLine(line)
	}
	return err
}

// maxLine is the longest line that is read, in bytes: of one with large values the
// small ones count.
const maxLine = 1 << 20

var errLongLine = fmt.Errorf("a line is longer than %d KiB and is left out; write large values to a separate file", maxLine>>10)

// lineReader reads lines, and passes over those that are too long.
type lineReader struct {
	r    *bufio.Reader
	line []byte // a long one
}

// next is the next line, which may have no end before an error; valid until the next
// call.
func (l *lineReader) next() ([]byte, error) {
	part, err := l.r.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return part, err
	}
	l.line = append(l.line[:0], part...)
	long := false
	for errors.Is(err, bufio.ErrBufferFull) {
		part, err = l.r.ReadSlice('\n')
		if long = long || len(l.line)+len(part) > maxLine; !long {
			l.line = append(l.line, part...)
		}
	}
	if long {
		l.line = nil
		return nil, errLongLine
	}
	return l.line, err
}

// answer writes an error line. A task that does not read its answers must not
// hold up what it writes: after a while it is cut off.
func answer(conn net.Conn, err error) bool {
	line, merr := json.Marshal(map[string]string{"error": err.Error()})
	return merr == nil && writeLine(conn, append(line, '\n'))
}

func writeLine(conn net.Conn, line []byte) bool {
	if conn.SetWriteDeadline(time.Now().Add(time.Second)) != nil {
		return false
	}
	_, err := conn.Write(line)
	return err == nil
}

// begin opens the socket to the next task, which may outlive this process.
func (s *taskSocket) begin(outlives bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = true
	s.report = selfreport.Report{}
	if s.keeps = outlives && s.lines != ""; s.keeps && s.kept != 0 {
		_ = os.Remove(s.lines) // of the task before
		s.kept = 0
	}
}

// end takes what the task has reported, once its processes have ended: all
// that it wrote before is in it. It blocks as long as an escaped process keeps
// a connection, at most drainTimeout.
func (s *taskSocket) end(r *selfreport.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Fails only when the listener is closed. An accept that finds nothing has
	// made a socket before it looks; a poll takes a quarter of its time.
	_ = s.raw.Control(func(fd uintptr) {
		if waiting(int(fd)) {
			s.take(int(fd))
		}
	})
	s.open = false
	s.endShells()
	if len(s.conns) > 0 {
		timer := time.AfterFunc(drainTimeout, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			for c := range s.conns {
				_ = c.Close() // wakes its reader
				delete(s.conns, c)
			}
			s.idle.Broadcast()
		})
		for len(s.conns) > 0 {
			s.idle.Wait()
		}
		timer.Stop()
	}
	*r = s.report
	s.report = selfreport.Report{}
}

// waiting reports whether a connection may be waiting.
func waiting(fd int) bool {
	fds := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	n, err := unix.Poll(fds[:], 0)
	return n > 0 || err != nil
}

// close ends it. With keep the file stays, for the agent that replaces it: a task
// may run on that has it.
func (s *taskSocket) close(keep bool) {
	s.mu.Lock()
	for c := range s.conns {
		_ = c.Close() // wakes its reader
	}
	s.endShells()
	s.mu.Unlock()
	// Both fail only when the data directory has gone.
	_ = s.listener.Close()
	if !keep {
		_ = os.Remove(s.path)
	}
	s.loop.Wait()
}

// replaceUnix listens at the path, where an earlier process may have had a socket:
// the data directory is ours alone. The one of a task that runs is replaced in one
// step, by one that has the same owner: its user may be another than the
// worker's.
func replaceUnix(path string, keepOwner bool) (*os.File, error) {
	var old unix.Stat_t
	if !keepOwner || unix.Lstat(path, &old) != nil || old.Mode&unix.S_IFMT != unix.S_IFSOCK {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		return listenUnix(path)
	}
	fresh := path[:len(path)-1] + "~" // as long: there may be no room for more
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

// listenUnix listens as net.ListenUnix does, on a file whose readiness can be
// waited for without accepting: net's listeners refuse that.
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
