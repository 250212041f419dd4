// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// pipesVariable holds the path of the named pipes, without their suffix, until the program starts.
	pipesVariable = "VOLLEY_PIPES"
	// Shell connects the pipes to the program, and is replaced by it.
	Shell       = "/bin/sh"
	shellScript = `exec <"$VOLLEY_PIPES.in" >"$VOLLEY_PIPES.out"; unset VOLLEY_PIPES; exec "$@"`

	// readPoll is how often it is checked whether a program that starts has read its first record.
	readPoll = 10 * time.Millisecond
	// drainTimeout limits the wait for the last rows of a process that has ended, in case one escaped.
	drainTimeout = time.Second
)

// ErrExtraLine is the Status.Wrong of a program whose rows cannot be matched with its records any more.
var ErrExtraLine = errors.New("it printed more than one line for a record; print other things to standard error")

// Pipes serve a program that reads one record a line from its standard input, and prints one row a line. It
// gets a record when it has answered the last, so a missing row cannot shift the later ones to other records.
// For a line too many, see lineOrder.
//
// The pipes have names, because the process may be started by the supervisor and run as another user. The
// names cannot be guessed, and are removed when the program has opened them.
type Pipes struct {
	session *Session
	path    string
	// The worker writes to input and reads from output. It holds the other ends too until the process has
	// ended, so that no open blocks.
	input, output           *os.File
	otherInput, otherOutput *os.File
	closed                  chan struct{}
	wg                      sync.WaitGroup
	watch                   sync.WaitGroup // of awaitReading
	hasWritten              atomic.Bool
	writing                 sync.Mutex // held from a write until hasWritten is set
}

// OpenPipes creates the pipes in dir, and begins to serve them.
func OpenPipes(s *Session, dir string) (_ *Pipes, err error) {
	p := &Pipes{session: s, path: filepath.Join(dir, "pipe-"+rand.Text()), closed: make(chan struct{})}
	if p.otherInput, p.input, err = openPipe(p.path + ".in"); err == nil {
		p.output, p.otherOutput, err = openPipe(p.path + ".out")
	}
	if err != nil {
		p.Close()
		return nil, fmt.Errorf("pipes for the program: %w", err)
	}
	p.watch.Go(p.awaitReading)
	p.wg.Go(p.writeRecords)
	p.wg.Go(p.readRows)
	return p, nil
}

func openPipe(path string) (r, w *os.File, err error) {
	if err := unix.Mkfifo(path, 0o600); err != nil {
		return nil, nil, &os.PathError{Op: "mkfifo", Path: path, Err: err}
	}
	both, err := os.OpenFile(path, os.O_RDWR, 0) // without it, opening one end would wait for the other
	if err != nil {
		return nil, nil, err
	}
	defer both.Close()
	if err = both.Chmod(0o666); err == nil {
		r, err = os.OpenFile(path, os.O_RDONLY, 0)
	}
	if err == nil {
		w, err = os.OpenFile(path, os.O_WRONLY, 0)
	}
	return r, w, err
}

// Command returns the arguments for Shell that start a program with args on the pipes, and a variable that
// it needs.
func (p *Pipes) Command(program string, args []string) (shellArgs []string, variable string) {
	return append([]string{"sh", "-c", shellScript, "volley", program}, args...), pipesVariable + "=" + p.path
}

// Path is runner.Spec.NamedPipes, which takes the place of Command where there is no Shell.
func (p *Pipes) Path() string { return p.path }

// Close takes the last rows of a process that has ended.
func (p *Pipes) Close() {
	close(p.closed)
	p.watch.Wait()
	// The program may have read its record and ended before the write has returned.
	_ = p.input.SetWriteDeadline(time.Now())
	p.writing.Lock()
	hasRead := p.hasWritten.Load() && !p.hasUnread()
	p.writing.Unlock()
	if hasRead {
		p.session.noteReading()
	}
	p.session.End()
	p.removeNames()
	// Close and SetDeadline fail for nil files only.
	_, _ = p.otherInput.Close(), p.otherOutput.Close()
	deadline := time.Now().Add(drainTimeout)
	_, _ = p.input.SetDeadline(deadline), p.output.SetDeadline(deadline)
	p.wg.Wait()
	_, _ = p.input.Close(), p.output.Close()
}

func (p *Pipes) removeNames() {
	_, _ = os.Remove(p.path+".in"), os.Remove(p.path+".out") // they may be gone already
}

func (p *Pipes) writeRecords() {
	defer p.input.Close()
	var line []byte
	for {
		var ok bool
		if line, ok = p.session.awaitRecord(line[:0]); !ok {
			return
		}
		p.writing.Lock()
		_, err := p.input.Write(line)
		if err == nil {
			p.hasWritten.Store(true)
		}
		p.writing.Unlock()
		if err != nil {
			return // the process has ended
		}
	}
}

// awaitReading notes when the program has read its first record: loading is over then.
func (p *Pipes) awaitReading() {
	for !p.hasWritten.Load() || p.hasUnread() {
		select {
		case <-p.closed:
			return
		case <-time.After(readPoll):
		}
	}
	p.removeNames()
	p.session.noteReading()
}

// hasUnread reports whether a record waits in the program's input.
func (p *Pipes) hasUnread() (unread bool) {
	raw, err := p.otherInput.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // it fails when the process has ended
		fds := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		for _, err := unix.Poll(fds[:], 0); errors.Is(err, unix.EINTR); {
			_, err = unix.Poll(fds[:], 0)
		}
		unread = fds[0].Revents&unix.POLLIN != 0
	})
	return unread
}

func (p *Pipes) readRows() {
	var scan scanner
	more := false // a further line has come with the last
	lines := bufio.NewScanner(p.output)
	lines.Buffer(nil, MaxLine)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n, line, err := bufio.ScanLines(data, atEOF)
		more = len(bytes.TrimSpace(data[n:])) > 0
		return n, line, err
	})
	for lines.Scan() {
		if scan.reset(lines.Bytes()); len(bytes.TrimSpace(scan.Text)) == 0 {
			continue
		}
		var a answer
		switch {
		case !a.parseRow(&scan) || !scan.atEnd():
			p.session.reject(nil, fmt.Errorf("%w; print other things to standard error", scan.err()))
		case more || p.hasUnread():
			p.session.reject(nil, ErrExtraLine)
		default:
			p.session.serveRow(&a)
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		p.session.reject(nil, errLongLine)
	}
}
