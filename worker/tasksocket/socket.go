// SPDX-License-Identifier: Apache-2.0

package tasksocket

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/cluster/rsh"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/timelimit"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/warm"
)

const (
	// maxConns limits the concurrent connections of a task: each of its processes may hold one for permits.
	maxConns = 128
	// maxRemoteShells limits the programs that a rank runs, or waits to run, on other nodes at one time:
	// mpirun starts 128 at once.
	maxRemoteShells = 512
	// drainTimeout limits how long End waits for the rest of a task's lines. Its processes are dead, so
	// the data ends at once unless one escaped.
	drainTimeout = time.Second
	// maxMetrics limits the metrics of one checkpoint, because those of all checkpoints of a task are
	// listed in one small object.
	maxMetrics = 64

	// LinesSuffix is appended to the path of a socket to name the file with the lines of its running task.
	LinesSuffix = ".lines"
	// maxLinesSize is the size, in bytes, at which that file is rewritten as one merged line.
	maxLinesSize = 4 * selfreport.MaxMerged
)

var errNoMap = errors.New(`"row" is for the records of a map; want "metrics" or "result"`)

// checkpointKey occurs in every line that asks for a checkpoint: {"checkpoint": {"step": 5}}.
var checkpointKey = []byte(`"checkpoint"`)

// Rows takes the rows that a task of a map reports for its records.
type Rows interface {
	// AddSocketRow takes the value of a line {"row": …}, which may be invalid, and does not keep the slice.
	// The error is sent to the task.
	AddSocketRow(row []byte) error
}

// RemoteShell runs the program that line asks for on another node, and relays its input and output on
// conn. The error is shown to the user.
type RemoteShell func(ctx context.Context, conn net.Conn, line []byte) error

// Socket is the socket of one slot. Every connection is attributed to the slot's current task, so no token
// is needed, and a task that does not use the socket costs one poll.
type Socket struct {
	Path     string
	Variable string // "VOLLEY_SOCKET=" and Path

	listener  *os.File
	raw       syscall.RawConn
	loop      sync.WaitGroup
	linesPath string
	// lines counts those of the current task, and commits its checkpoints that are under way.
	lines, commits atomic.Int64

	mu        sync.Mutex
	open      bool                             // a task is running
	persist   bool                             // the task can outlive this process, so its lines go to linesPath
	linesSize int                              // bytes in linesPath; negative: unknown
	asker     limit.Requester                  // of the current or last task
	saver     *saver.Saver                     // of the current task; nil: it has no checkpoints
	saverAway bool                             // the task is passing from one worker process to the next
	rows      Rows                             // of the current task; nil: it is not of a map
	rowsLate  bool                             // the task was running before SetRows could be called
	session   *warm.Session                    // of the current process; nil: it is not a warm program
	timeLimit func() (timelimit.Status, error) // of the current or last task; nil: not known yet
	openData  func(context.Context) DataServer
	report    selfreport.Report
	conns     map[net.Conn]struct{}
	idle      *sync.Cond // signalled when a connection ends
	rsh       remoteShells
}

// remoteShells are the connections on which a rank runs programs on other nodes.
type remoteShells struct {
	run    RemoteShell // nil: the task is not a rank
	ctx    context.Context
	cancel context.CancelFunc
	conns  map[net.Conn]struct{}
	wg     sync.WaitGroup
}

// Begin opens the socket to the next task. outlives says that the task can outlive this process.
func (s *Socket) Begin(outlives bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open, s.rows, s.saverAway = true, nil, false
	s.lines.Store(0)
	s.report = selfreport.Report{}
	if s.persist = outlives; s.persist && s.linesSize != 0 {
		_ = os.Remove(s.linesPath) // the previous task's
		s.linesSize = 0
	}
}

// SetTask lets the current task take permits as asker and, unless shell is nil, start programs on other
// nodes. Call it after Begin.
func (s *Socket) SetTask(asker limit.Requester, shell RemoteShell) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asker = asker
	if s.rsh.run = shell; shell != nil {
		s.rsh.ctx, s.rsh.cancel = context.WithCancel(context.Background())
		s.rsh.conns = make(map[net.Conn]struct{})
	}
}

// SetTimeLimit sets what answers the current task's requests for its time limit.
func (s *Socket) SetTimeLimit(read func() (timelimit.Status, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timeLimit = read
}

// answerTimeLimit reports whether the answer was written.
func (s *Socket) answerTimeLimit(conn net.Conn) bool {
	s.mu.Lock()
	read := s.timeLimit
	s.mu.Unlock()
	if read == nil {
		return writeError(conn, errors.New("the time limit is not known yet: ask again"))
	}
	status, err := read()
	if err != nil {
		return writeError(conn, err)
	}
	return writeLine(conn, timelimit.FormatAnswer(status))
}

// SetSaver sets the saver that serves the current task's requests for checkpoints; nil: there is none.
func (s *Socket) SetSaver(sv *saver.Saver) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saver, s.saverAway = sv, false
}

// HandOverSaver is called before the saver of a task that keeps running is stopped. From then on, as between Resume and
// SetSaver, a request for a checkpoint is disconnected instead of failed, so that its sender asks again.
func (s *Socket) HandOverSaver() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saver, s.saverAway = nil, true
}

func (s *Socket) isSaverAway() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saverAway
}

// SetRows sets what takes the rows of the current task. Call it after Begin.
func (s *Socket) SetRows(rows Rows) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rows, s.rowsLate = rows, false
	s.idle.Broadcast()
}

// SetSession has session serve the records of the current process, a warm program; nil: that has ended.
func (s *Socket) SetSession(session *warm.Session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.session = session
	if session == nil {
		s.openData = nil
	}
}

// SetData sets what serves each connection on which the next warm program reads its data.
func (s *Socket) SetData(open func(context.Context) DataServer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.openData = open
}

// ReadActivity returns how many lines the task has sent, and whether it waits for a checkpoint to be stored. A
// wait for other ranks does not count, since one of them may hang.
func (s *Socket) ReadActivity() (lines int64, isCommitting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lines.Load(), s.commits.Load() > 0 && !s.saver.AwaitsOtherRanks()
}

// Interim returns what the current task has reported so far. It may be called from any goroutine.
func (s *Socket) Interim(metric string) selfreport.Summary {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report.Interim(metric)
}

// LockHistory returns the history of the current task, which any goroutine may use until it calls UnlockHistory.
func (s *Socket) LockHistory() *metrichistory.History {
	s.mu.Lock()
	return &s.report.History
}

// UnlockHistory ends what LockHistory has begun.
func (s *Socket) UnlockHistory() { s.mu.Unlock() }

// TakeReport is End for a warm program, which goes on to the next task.
func (s *Socket) TakeReport(r *selfreport.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*r, s.report = s.report, selfreport.Report{}
}

// End closes the socket to the current task, whose processes have ended, and stores everything that it
// wrote in r. If an escaped process keeps a connection open, End blocks for up to drainTimeout.
func (s *Socket) End(r *selfreport.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Control fails only if the listener is closed. Poll first: it takes a quarter of the time of an
	// accept that finds nothing, which allocates a socket before it looks.
	_ = s.raw.Control(func(fd uintptr) {
		if isReadable(int(fd)) {
			s.acceptPending(int(fd))
		}
	})
	s.open = false
	s.endRemoteShells()
	s.awaitConns()
	s.rows = nil
	*r = s.report
	s.report = selfreport.Report{}
}

// Close stops serving. With keep the file stays for the next agent, because a task that uses it may still
// be running.
func (s *Socket) Close(keep bool) {
	if keep {
		s.drain()
	}
	s.SetRows(nil)
	s.mu.Lock()
	for c := range s.conns {
		_ = c.Close() // wakes its reader
	}
	s.endRemoteShells()
	s.mu.Unlock()
	// Both fail only if the data directory was removed.
	_ = s.listener.Close()
	if !keep {
		_ = os.Remove(s.Path)
	}
	s.loop.Wait()
}

// drain reads the lines that the task has already sent, so that the next agent finds them. What the task
// sends from now on fails, and it may send that again to the next agent. It blocks for up to drainTimeout.
func (s *Socket) drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.raw.Control(func(fd uintptr) { // fails only if the listener is closed
		// On Linux new connections are refused from here on, while those that wait can be accepted.
		_ = unix.Shutdown(int(fd), unix.SHUT_RD)
		s.acceptPending(int(fd))
	})
	for c := range s.conns {
		if c, ok := c.(*net.UnixConn); ok {
			_ = c.CloseRead() // its reader gets what is buffered, and then the end
		}
	}
	s.awaitConns()
}

// awaitConns waits until all connections have ended, and closes those that are left after drainTimeout.
// Called under mu, which it releases while it waits.
func (s *Socket) awaitConns() {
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
}

// acceptLoop accepts connections until the listener is closed.
func (s *Socket) acceptLoop() {
	// The callback runs whenever the socket may be readable. In between, Read waits in the runtime's poller.
	_ = s.raw.Read(func(fd uintptr) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.acceptPending(int(fd))
		return false
	})
}

// acceptPending accepts all waiting connections. Both acceptLoop and End call it under mu, so when End
// finds no connection waiting and none open, it has seen everything that the task wrote.
func (s *Socket) acceptPending(fd int) {
	for {
		nfd, err := acceptCloexec(fd)
		if errors.Is(err, syscall.EINTR) || errors.Is(err, syscall.ECONNABORTED) {
			continue
		}
		if err != nil {
			return
		}
		f := os.NewFile(uintptr(nfd), s.Path)
		conn, err := net.FileConn(f)
		_ = f.Close() // FileConn has its own copy
		if err != nil {
			continue
		}
		if !s.open || len(s.conns) >= s.connLimit() {
			_ = conn.Close() // no task, or too many connections
			continue
		}
		if s.session != nil {
			conn = s.session.Accept(conn)
		}
		s.conns[conn] = struct{}{}
		openData := s.openData
		s.loop.Go(func() { s.serve(conn, openData) })
	}
}

// connLimit is how many connections the task may have. Called under mu.
func (s *Socket) connLimit() int {
	if s.rsh.run != nil {
		return maxConns + maxRemoteShells
	}
	return maxConns
}

// serve reads lines and answers invalid ones with an error. All valid lines count, even if the task hangs
// up or does not read the answers.
func (s *Socket) serve(conn net.Conn, openData func(context.Context) DataServer) {
	in := lineReader{r: bufio.NewReaderSize(conn, 1024), max: maxLine}
	program, isWarm := conn.(*warm.Conn)
	if isWarm {
		in = lineReader{r: bufio.NewReaderSize(conn, 128<<10), max: warm.MaxLine}
	}
	var permits *limit.LineServer
	mute := false
	reject := func(err error) { mute = mute || !writeError(conn, err) }
	for {
		line, err := in.next()
		if isWarm && errors.Is(err, errLongLine) {
			program.RejectLong()
			continue
		}
		if errors.Is(err, errLongLine) {
			s.mu.Lock()
			s.report.NoteRejectedLine(err)
			s.mu.Unlock()
			reject(err)
			continue
		}
		if isWarm && err != nil && !json.Valid(line) {
			break // it was cut off by a crash, which is the cause to report
		}
		if line = bytes.TrimSpace(line); len(line) == 0 {
			if err != nil {
				break
			}
			continue
		}
		if !isWarm && timelimit.IsRequest(line) { // it is no sign of progress
			mute = mute || !s.answerTimeLimit(conn)
			continue
		}
		s.lines.Add(1)
		if isWarm && openData != nil && isReadLine(line) {
			serveDataReads(program.Conn, &in, line, openData)
			break
		}
		if isWarm && program.Serve(line) {
			continue
		}
		if s.serveRemoteShell(conn, line) {
			return
		}
		if row, ok := cutRow(line); ok && !isWarm {
			if err := s.addRow(conn, row); err != nil {
				reject(err)
			}
			continue
		}
		if limit.IsPermitLine(line) {
			if permits == nil {
				permits = s.newPermitLines(conn)
				defer permits.Close() //nolint:revive // once for a connection
			}
			mute = mute || !permits.Serve(line)
			continue
		}
		if bytes.Contains(line, checkpointKey) && s.serveCheckpoint(conn, line) {
			continue
		}
		if err := s.mergeLine(conn, line); err != nil && (!isWarm || !program.Reject(line)) {
			reject(err)
		}
	}
	s.mu.Lock()
	delete(s.conns, conn)
	s.idle.Broadcast()
	s.mu.Unlock()
	_ = conn.Close()
}

// addRow passes a row on. The error says what is wrong with it.
func (s *Socket) addRow(conn net.Conn, row []byte) error {
	s.mu.Lock()
	for s.rowsLate {
		s.idle.Wait()
	}
	_, ours := s.conns[conn]
	rows := s.rows
	if ours && rows == nil {
		s.report.NoteRejectedLine(errNoMap)
	}
	s.mu.Unlock()
	switch {
	case !ours:
		return errors.New("the task has ended")
	case rows == nil:
		return errNoMap
	}
	return rows.AddSocketRow(row)
}

// mergeLine merges a line into the task's report. The error says what is wrong with the line.
func (s *Socket) mergeLine(conn net.Conn, line []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ours := s.conns[conn]; !ours {
		return errors.New("the task has ended")
	}
	err := s.report.MergeLine(line)
	if s.persist {
		s.persistLine(line)
	}
	return err
}

// persistLine appends a merged line to linesPath. Errors are ignored: only the next agent needs the file.
// Called under mu.
func (s *Socket) persistLine(line []byte) {
	line = append(slices.Clone(line), '\n')
	flags := os.O_CREATE | os.O_WRONLY | os.O_APPEND
	if s.linesSize+len(line) > maxLinesSize {
		line = append(s.report.AsLine(), s.report.HistoryLine()...)
		flags = os.O_CREATE | os.O_WRONLY | os.O_TRUNC
		s.linesSize = 0
	}
	f, err := os.OpenFile(s.linesPath, flags, 0o600)
	if err != nil {
		return
	}
	if n, err := f.Write(line); err == nil {
		s.linesSize = max(s.linesSize, 0) + n
	}
	_ = f.Close()
}

// newPermitLines returns the server for a connection's lines about permits. A task that does not read the
// answers is disconnected.
func (s *Socket) newPermitLines(conn net.Conn) *limit.LineServer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return limit.NewLineServer(s.asker, func(line []byte) bool {
		if writeLine(conn, line) {
			return true
		}
		_ = conn.Close() // wakes its reader
		return false
	})
}

// serveCheckpoint serves a line that asks for a checkpoint, and answers {"checkpoint": 3} once it is
// stored. It returns false for other lines.
func (s *Socket) serveCheckpoint(conn net.Conn, line []byte) bool {
	var keys map[string]json.RawMessage
	if json.Unmarshal(line, &keys) != nil || keys["checkpoint"] == nil {
		return false
	}
	wasAway := s.isSaverAway()
	c, err := s.requestCommit(keys)
	if err != nil && (wasAway || s.isSaverAway()) {
		_ = conn.Close()
		return true
	}
	if err != nil {
		writeError(conn, err)
		return true
	}
	text, err := json.Marshal(map[string]uint64{"checkpoint": c.GetNumber()})
	if err == nil {
		writeLine(conn, append(text, '\n'))
	}
	return true
}

func (s *Socket) requestCommit(keys map[string]json.RawMessage) (*checkpointv1.Commit, error) {
	if len(keys) > 1 {
		return nil, errors.New(`"checkpoint" is a line by itself`)
	}
	var request struct {
		Step    *uint64            `json:"step"`
		Metrics map[string]float64 `json:"metrics"`
	}
	if err := json.Unmarshal(keys["checkpoint"], &request); err != nil {
		return nil, errors.New(`want {"checkpoint": {"step": 5, "metrics": {"loss": 0.1}}}, both optional: ` + err.Error())
	}
	if len(request.Metrics) > maxMetrics {
		return nil, fmt.Errorf("%d metrics; at most %d are kept with a checkpoint", len(request.Metrics), maxMetrics)
	}
	s.mu.Lock()
	sv := s.saver
	s.mu.Unlock()
	if sv == nil {
		return nil, errors.New("the job has no `checkpoint:` in its job file")
	}
	s.commits.Add(1)
	defer s.commits.Add(-1)
	return sv.RequestCommit(&checkpointv1.Note{Step: request.Step, Metrics: request.Metrics})
}

// serveRemoteShell serves a connection whose first line asks for a program on another node. It returns
// false for other lines.
func (s *Socket) serveRemoteShell(conn net.Conn, line []byte) bool {
	if !bytes.HasPrefix(line, []byte(rsh.Magic)) {
		return false
	}
	s.mu.Lock()
	_, ours := s.conns[conn]
	run, ctx := s.rsh.run, s.rsh.ctx
	if ours {
		// End does not wait for this connection: it carries no results.
		delete(s.conns, conn)
		s.idle.Broadcast()
	}
	if ours = ours && run != nil; ours {
		s.rsh.conns[conn] = struct{}{}
		s.rsh.wg.Add(1)
	}
	s.mu.Unlock()
	if !ours {
		_ = rsh.Write(conn, rsh.Error, []byte("this task is not one of a multi-node job, or has ended"))
		_ = conn.Close()
		return true
	}
	defer func() {
		s.mu.Lock()
		delete(s.rsh.conns, conn)
		s.mu.Unlock()
		_ = conn.Close()
		s.rsh.wg.Done()
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := run(ctx, conn, line); err != nil {
		_ = rsh.Write(conn, rsh.Error, []byte(err.Error())) // the client may be gone
	}
	return true
}

// endRemoteShells ends the task's programs on other nodes. Called under mu, which it releases while it waits.
func (s *Socket) endRemoteShells() {
	if s.rsh.run == nil {
		return
	}
	s.rsh.run = nil
	s.rsh.cancel()
	for c := range s.rsh.conns {
		_ = c.Close() // wakes its reader
	}
	s.mu.Unlock()
	s.rsh.wg.Wait()
	s.mu.Lock()
}

// isReadable reports whether a connection may be waiting on the listener fd.
func isReadable(fd int) bool {
	fds := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	n, err := unix.Poll(fds[:], 0)
	return n > 0 || err != nil
}
