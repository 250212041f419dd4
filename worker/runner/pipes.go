// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// pipeChunk is the size of one read, and the capacity of a pipe.
	pipeChunk = 64 << 10
	// firstGather is how long a new task's output stays in the pipes while only its exit is waited for.
	// For a short task, waking up for output would cost more than all other output handling.
	firstGather = 10 * time.Millisecond
	// nextGather is the same delay after a small read, since output mostly comes in many small writes.
	nextGather   = 2 * time.Millisecond
	littleOutput = pipeChunk / 4
	// exitPollEvery is how often the task's exit is polled where there is no pidfd.
	exitPollEvery = 20 * time.Millisecond
	// After the first process exits, others may still be flushing its output, as with `exec > >(tee
	// log)`. They get until they close the output or stay silent for lingerQuiet, and at most
	// lingerMax.
	lingerQuiet = 250 * time.Millisecond
	lingerMax   = 2 * time.Second
)

// pipes carry a task's output, which the slot's thread copies to the files. Given the files directly, a
// task could destroy earlier output: `echo … > /dev/stderr` truncates a file. Reopening, truncating or
// seeking a pipe is harmless.
type pipes struct {
	streams [2]stream // standard output and error
	pidFD   int       // becomes readable when the process has ended; -1: the kernel has none
	buf     []byte
	// busy: the last task filled a pipe before the first read, so the next one is read at once.
	busy bool
	job  uint64 // the Spec.Job of the last task
}

type stream struct {
	readFD  int // -1: none, or at its end
	writeFD int // the task's end, until the start
	// nonblocking: readFD has O_NONBLOCK, which is set before the first read.
	nonblocking bool
	file        streamFile
	borrowed    bool // the file is the caller's
	// spareFD is the read end of an earlier task's pipe, which is empty and has no writer; -1: none.
	spareFD int
	reused  bool // readFD was that
	hasData bool // when isFinished last looked
}

// openPipe sets readFD and writeFD. It takes the spare pipe, which is cheaper than a new one.
func (st *stream) openPipe() (err error) {
	if st.spareFD >= 0 {
		if st.writeFD, err = reopenForWriting(st.spareFD); err == nil {
			st.readFD, st.spareFD, st.reused = st.spareFD, -1, true
			return nil
		}
	}
	closeFD(&st.spareFD)
	st.reused = false
	st.readFD, st.writeFD, err = newPipe()
	return err
}

// chown gives the pipes to the task's user, so that it can reopen /dev/stdout.
func (p *pipes) chown(to *syscall.Credential) error {
	if p == nil || to == nil {
		return nil
	}
	for i := range p.streams {
		if fd := p.streams[i].writeFD; fd >= 0 {
			if err := unix.Fchown(fd, int(to.Uid), int(to.Gid)); err != nil {
				return os.NewSyscallError("fchown", err)
			}
		}
	}
	return nil
}

// closeWriteEnds closes this process's copies of the task's ends.
func (p *pipes) closeWriteEnds() {
	if p == nil {
		return
	}
	for i := range p.streams {
		closeFD(&p.streams[i].writeFD)
	}
}

// close closes all descriptors. A process that still writes gets SIGPIPE.
func (p *pipes) close() {
	if p == nil {
		return
	}
	p.closeWriteEnds()
	for i := range p.streams {
		closeFD(&p.streams[i].readFD)
		if !p.streams[i].borrowed {
			closeFD(&p.streams[i].file.fd)
		}
	}
	closeFD(&p.pidFD)
}

func (p *pipes) closeSpares() {
	for i := range p.streams {
		closeFD(&p.streams[i].spareFD)
	}
}

func closeFD(fd *int) {
	if *fd >= 0 {
		_ = unix.Close(*fd) // nothing is kept back in a pipe
		*fd = -1
	}
}

// isOpen says whether a stream has not reached its end.
func (p *pipes) isOpen() bool { return p.streams[0].readFD >= 0 || p.streams[1].readFD >= 0 }

// wait blocks until the process exits, output is readable (if output is set), or most has passed. A
// negative most means no timeout.
func (p *pipes) wait(output bool, most time.Duration) (ended bool) {
	// poll ignores a descriptor of -1.
	fds := [3]unix.PollFd{{Fd: int32(p.pidFD), Events: unix.POLLIN}, {Fd: -1}, {Fd: -1}}
	if output {
		for i := range p.streams {
			fds[1+i] = unix.PollFd{Fd: int32(p.streams[i].readFD), Events: unix.POLLIN}
		}
	}
	timeout := -1
	if most >= 0 {
		timeout = int((most + time.Millisecond - 1) / time.Millisecond)
	}
	n, err := unix.Poll(fds[:], timeout)
	return err == nil && n > 0 && fds[0].Revents != 0
}

// awaitExit reports whether the process exits within most. Output stays in the pipes meanwhile.
func (p *pipes) awaitExit(most time.Duration) bool {
	if most == firstGather {
		if ready, polled := PollKeepingProc(p.pidFD, most); polled {
			return ready
		}
	}
	return p.wait(false, most)
}

// copyUntilExit copies output until the process exits or, without a pidFD, both pipes are closed. It reports
// whether it has seen the exit.
func (p *pipes) copyUntilExit(pid int, thread *waitingThread) (exited bool) {
	gather := firstGather
	if p.busy {
		gather = 0
	}
	for p.isOpen() || p.pidFD >= 0 {
		thread.serveRequest()
		switch {
		case p.pidFD < 0:
			p.wait(true, exitPollEvery)
			if hasExited(pid) {
				return true
			}
		case gather > 0 && p.awaitExit(gather), p.wait(true, -1):
			return true
		}
		most := 0
		for i := range p.streams {
			n, _ := p.copyOnce(i)
			most = max(most, n)
		}
		if gather == firstGather || p.busy {
			p.busy = most == pipeChunk
		}
		if gather = 0; most < littleOutput {
			gather = nextGather
		}
	}
	return false
}

// copyFor copies output for so long, after the first process has exited.
func (p *pipes) copyFor(duration time.Duration) {
	closeFD(&p.pidFD)
	end := time.Now().Add(duration)
	for left := duration; left > 0; left = time.Until(end) {
		p.wait(true, left)
		for i := range p.streams {
			_, _ = p.copyOnce(i)
		}
	}
}

// copyAvailable copies output until there is none for the moment, or for a bounded time.
func (p *pipes) copyAvailable() {
	if p == nil {
		return
	}
	closeFD(&p.pidFD)
	for end := time.Now().Add(lingerQuiet); time.Now().Before(end); p.wait(true, nextGather) {
		out, _ := p.copyOnce(0)
		errs, _ := p.copyOnce(1)
		if out+errs == 0 {
			return
		}
	}
}

// addNote adds a line to the task's standard error.
func (p *pipes) addNote(line string) {
	if p != nil && p.streams[1].file.fd >= 0 {
		p.streams[1].file.write([]byte(line))
	}
}

// copyLateOutput copies what other processes of the task write after its first one has ended. It does
// not wait long for one that is silent.
func (p *pipes) copyLateOutput() {
	closeFD(&p.pidFD)
	if p.isFinished() {
		return
	}
	// One read empties the pipe of a short task. A second would close it, and the next task would need a new one.
	for i := range p.streams {
		if p.streams[i].hasData {
			_, _ = p.copyOnce(i)
		}
	}
	if p.isFinished() {
		return
	}
	for left := lingerMax; ; {
		for i := range p.streams {
			for n := 1; n > 0; {
				n, _ = p.copyOnce(i)
			}
		}
		if !p.isOpen() || left <= 0 {
			return
		}
		began := time.Now()
		p.wait(true, min(lingerQuiet, left))
		took := time.Since(began)
		if left -= took; took >= lingerQuiet {
			return
		}
	}
}

// isFinished reports, with one system call, whether both pipes are empty and closed, as after most
// short tasks.
func (p *pipes) isFinished() bool {
	var fds [2]unix.PollFd
	for i := range p.streams {
		fds[i] = unix.PollFd{Fd: int32(p.streams[i].readFD), Events: unix.POLLIN}
	}
	if _, err := unix.Poll(fds[:], 0); err != nil {
		return false
	}
	for i := range p.streams {
		p.streams[i].hasData = fds[i].Revents&unix.POLLIN != 0
	}
	for i := range p.streams {
		if p.streams[i].readFD >= 0 && fds[i].Revents != unix.POLLHUP {
			return false
		}
	}
	for i := range p.streams {
		st := &p.streams[i]
		if p.job != 0 && st.spareFD < 0 {
			st.spareFD, st.readFD = st.readFD, -1
		}
		closeFD(&st.readFD)
	}
	return true
}

// finish drains the pipes and describes any output that was lost. The reads are bounded, because an
// unkillable process may write for ever.
func (p *pipes) finish() string {
	lost, why := int64(0), error(nil)
	for i := range p.streams {
		st := &p.streams[i]
		for n, reads := 1, 0; n > 0 && reads < 16; reads++ {
			n, _ = p.copyOnce(i)
		}
		if n, err := st.file.end(); err != nil {
			lost, why = lost+n, err
		}
	}
	p.close()
	if why == nil {
		return ""
	}
	return fmt.Sprintf("%d bytes were not stored: %v", lost, why)
}

// describeCut returns nil unless a stream was longer than Spec.MaxOutput.
func (p *pipes) describeCut() *volleyv1.Finding {
	for i := range p.streams {
		if f := &p.streams[i].file; f.dropped > 0 {
			text := fmt.Sprintf("the log is longer than %d bytes, so its middle is left out", f.limit)
			return finding.LogIncomplete.NewWithRemedy("maxOutput", text, "raise `maxOutput`, or write to a file")
		}
	}
	return nil
}

// copyOnce copies one read of stream i. 0 bytes: there is nothing now, or the stream has ended.
func (p *pipes) copyOnce(i int) (int, error) {
	st := &p.streams[i]
	if st.readFD >= 0 && !st.nonblocking {
		if _, err := unix.FcntlInt(uintptr(st.readFD), unix.F_SETFL, unix.O_NONBLOCK); err != nil {
			return 0, err
		}
		st.nonblocking = true
		if st.reused {
			ensurePipeSize(st.readFD)
		}
	}
	for st.readFD >= 0 {
		n, err := unix.Read(st.readFD, p.buf)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EAGAIN):
			return 0, nil
		case err != nil || n == 0:
			closeFD(&st.readFD) // read to its end
			return 0, err
		}
		st.file.write(p.buf[:n])
		return n, nil
	}
	return 0, nil
}
