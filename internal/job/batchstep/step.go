// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// ExitRequeue is the exit code of a step whose task is to be queued again. See Task.RequeueFile.
	ExitRequeue = 85
	// attachPatience is how long a task without a script waits for its srun.
	attachPatience  = 2 * time.Minute
	slurmTimeLayout = "2006-01-02T15:04:05"
)

var terminated = exitStatus{Code: exitBySignal + int(syscall.SIGTERM), Signal: syscall.SIGTERM}

// step runs the script of a task, and serves the requests of its programs.
type step struct {
	setup   *taskSetup
	dir     privateDir
	ledger  *ledger
	limit   *timeLimit
	signals <-chan os.Signal // SIGTERM
	// messages is where the script's standard error goes. It is set before any request is served.
	messages io.Writer
	// logFile is the file among those places.
	logFile io.Writer
	// ended gets the status of the script, or of what has attached.
	ended chan exitStatus

	scriptPID              atomic.Int64 // 0: no script runs
	isAttached, isRequeued atomic.Bool

	mu sync.Mutex
	// sruns has the process group of each srun that has ranks.
	sruns map[*link]int
}

// catchTermination returns the SIGTERMs of this process, and keeps it alive through the other signals that a process
// group gets. Ignoring them would pass on to the programs that it starts.
func catchTermination() <-chan os.Signal {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	return signals
}

func runStep() (exitStatus, error) {
	s := &step{signals: catchTermination(), messages: os.Stderr, logFile: os.Stderr, ended: make(chan exitStatus, 1), sruns: map[*link]int{}}
	_ = syscall.Setpgid(0, 0) // a worker has done so already; a requeue must not reach the caller of any other
	var err error
	s.setup, err = readTaskSetup(os.Environ())
	if err != nil {
		return exitStatus{}, err
	}
	defer removeTempDir(s.setup.nodeEnv["TMPDIR"], s.setup.task.Token)
	if err := s.setup.provideTempDir(); err != nil {
		return exitStatus{}, err
	}
	if s.setup.task.NodeIndex > 0 {
		hostRanks(s.signals)
		return exitStatus{}, nil
	}
	s.limit = newTimeLimit(s.setup)
	s.dir, err = makePrivateDir(os.Getenv("TMPDIR"), s.setup.task.Token)
	if err != nil {
		return exitStatus{}, err
	}
	defer s.dir.remove()
	if err := s.setup.prepareScript(s.dir); err != nil {
		return exitStatus{}, err
	}
	s.ledger = newLedger(s.setup.allocation)
	listener, err := new(net.ListenConfig).Listen(context.Background(), "unix", s.dir.path(socketName))
	if err != nil {
		return exitStatus{}, err
	}
	defer func() { _ = listener.Close() }() // its folder is removed anyway

	var status exitStatus
	if s.setup.command == nil {
		status = s.holdResources(listener)
	} else if status, err = s.runScript(listener); err != nil {
		return exitStatus{}, err
	}
	if s.isRequeued.Load() {
		return exitStatus{Code: ExitRequeue}, nil
	}
	return status, nil
}

func (s *step) runScript(listener net.Listener) (exitStatus, error) {
	t := s.setup
	streams, err := openScriptStreams(t)
	if err != nil {
		return exitStatus{}, err
	}
	s.messages = streams.messages
	s.logFile = streams.messages.file
	if len(s.signals) > 0 {
		return terminated, nil
	}
	pid, err := startProcess(t.command, t.scriptEnv, streams.files, nil)
	streams.closeWriteEnds()
	if err != nil {
		fmt.Fprintf(s.messages, "volley: cannot start %s, the script's interpreter: %v\n", t.command[0], err)
		return exitStatusOfStart(err), nil
	}
	if len(s.signals) > 0 { // it may have come before the script was there
		_ = syscall.Kill(pid, syscall.SIGTERM)
	}
	s.scriptPID.Store(int64(pid))
	go func() {
		status := awaitProcess(pid)
		s.scriptPID.Store(0)
		s.ended <- status
	}()
	status, patience := s.supervise(listener)
	finishPipes(streams.pipes, patience)
	return status, nil
}

func (s *step) holdResources(listener net.Listener) exitStatus {
	time.AfterFunc(attachPatience, func() {
		if s.endUnlessAttached(exitStatus{Code: 1}) {
			fmt.Fprintln(s.messages, "volley: the srun that has asked for this job has not come")
		}
	})
	status, _ := s.supervise(listener)
	return status
}

func (s *step) endUnlessAttached(status exitStatus) (hasEnded bool) {
	if s.setup.command != nil {
		return false
	}
	wasAttached := s.isAttached.Swap(true)
	if !wasAttached {
		s.ended <- status
	}
	return !wasAttached
}

// supervise blocks until the script has ended. It also returns how long to wait for the output of its other processes:
// after a SIGTERM they have the rest of the grace, although a shell ends at once.
func (s *step) supervise(listener net.Listener) (status exitStatus, patience time.Duration) {
	go s.serve(listener)
	go s.warnOfTimeLimit()
	var graceEnd time.Time
	for {
		select {
		case <-s.signals:
			if graceEnd.IsZero() {
				graceEnd = time.Now().Add(s.setup.job.Grace * 9 / 10) // the rest is for removing the private folder
				s.noteTermination()
			}
		case status = <-s.ended:
			if graceEnd.IsZero() && status.Signal == syscall.SIGTERM {
				graceEnd = s.awaitOwnTermination()
			}
			return status, max(time.Until(graceEnd), lingerTime)
		}
	}
}

// awaitOwnTermination returns the end of the grace if the SIGTERM that has killed the script was for the whole process
// group. The runtime may tell of the script's end first.
func (s *step) awaitOwnTermination() (graceEnd time.Time) {
	select {
	case <-s.signals:
		s.noteTermination()
		return time.Now().Add(s.setup.job.Grace * 9 / 10)
	case <-time.After(lingerTime):
		return time.Time{}
	}
}

// noteTermination passes a SIGTERM on to those who are not in the step's process group.
func (s *step) noteTermination() {
	s.signalRanks(syscall.SIGTERM, syscall.Getpgrp())
	if !s.isRequeued.Load() && s.limit.hasPassed() {
		s.reportCancellation("TIME LIMIT")
	}
	s.endUnlessAttached(terminated)
}

// reportCancellation writes the line of slurmstepd, for which people and programs search their logs. Volley's own log
// lacks it, because its time and node would part equal failures in a summary.
func (s *step) reportCancellation(cause string) {
	task := &s.setup.allocation.Task
	fmt.Fprintf(s.logFile, "slurmstepd: error: *** JOB %s ON %s CANCELLED AT %s DUE TO %s ***\n", task.JobID, task.Node, time.Now().Format(slurmTimeLayout), cause)
}

func (s *step) warnOfTimeLimit() {
	request := &s.setup.request
	if s.setup.job.Script.GetIsCutToFit() && request.Time > 0 {
		time.Sleep(request.Time)
		fmt.Fprintf(s.messages, "volley: --time=%s has passed; the script goes on, because it has less CPUs or memory than it asks for\n", s.setup.options["--time"])
	}
	if !s.setup.job.Script.GetIsCutToFit() && request.Signal != nil {
		s.limit.awaitWarning(request.Signal.Before)
		s.sendSignal(&signalRequest{Number: request.Signal.Number, ToScript: request.Signal.ToScript, ToRanks: !request.Signal.ToScript})
	}
}

func (s *step) sendSignal(request *signalRequest) {
	if request.ToRanks {
		s.signalRanks(request.Number, 0)
	}
	if request.ToRanks && s.setup.job.IsInSlurm {
		signalRealSruns(request.Number)
	}
	if pid := s.scriptPID.Load(); request.ToScript && pid != 0 {
		_ = syscall.Kill(int(pid), request.Number) // it has just ended
	}
}

// signalRanks leaves out the ranks whose srun is in a process group.
func (s *step) signalRanks(number syscall.Signal, exceptGroup int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for srun, group := range s.sruns {
		if group != exceptGroup {
			_ = srun.send(&controlReply{Signal: number}) // it has just ended
		}
	}
}

func (s *step) serve(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // out of descriptors, until an srun ends
			time.Sleep(lingerTime)
		default:
			go s.serveCaller(newLink(conn, conn))
		}
	}
}

// serveCaller ignores the errors of replies, which mean that the caller has gone.
func (s *step) serveCaller(caller *link) {
	defer caller.close()
	var request controlRequest
	if caller.receive(&request) != nil {
		return
	}
	switch {
	case request.Describe:
		_ = caller.send(&controlReply{Description: s.describe()})
	case request.Attach:
		s.serveAttached(caller)
	case request.Claim != nil:
		s.serveSrun(caller, request.Claim)
	case request.Signal != nil:
		_ = caller.send(&controlReply{}) // first, because the signal may end the step
		s.sendSignal(request.Signal)
	case request.Requeue:
		s.serveRequeue(caller)
	default:
		_ = caller.send(&controlReply{Error: "the job was started by an older version of volley, which does not know this request"})
	}
}

func (s *step) describe() *description {
	t := s.setup
	return &description{
		Allocation: t.allocation, NodeEnv: t.nodeEnv.list(), ScriptEnv: t.scriptEnv.list(),
		SubmittedDir: t.folders.submitted, TopDir: t.folders.top, StartDir: t.folders.start, PrivateDir: string(s.dir), Grace: t.job.Grace, HasDefaultThreads: t.job.HasDefaultThreads,
	}
}

// serveAttached ends a task without a script when the first caller ends. Others are visitors, as `srun --jobid` is.
func (s *step) serveAttached(caller *link) {
	isInPlaceOfScript := false
	if s.setup.command == nil {
		isInPlaceOfScript = !s.isAttached.Swap(true)
	}
	_ = caller.send(&controlReply{Description: s.describe()})
	status := exitStatus{Code: exitBySignal + int(syscall.SIGHUP)}
	_ = caller.receive(&status)       // without one, it has hung up
	_ = caller.receive(new(struct{})) // until it has exited
	if isInPlaceOfScript {
		s.ended <- status
	}
}

func (s *step) serveSrun(srun *link, c *claim) {
	gone := make(chan struct{})
	go func() {
		_ = srun.receive(new(struct{})) // it sends no more
		close(gone)
	}()
	g := s.ledger.await(c, gone)
	if g == nil {
		return
	}
	defer s.ledger.release(g)
	s.mu.Lock()
	s.sruns[srun] = c.ProcessGroup
	_ = srun.send(&controlReply{Grant: g})
	s.mu.Unlock()
	<-gone
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sruns, srun)
}

func (s *step) serveRequeue(caller *link) {
	var err error
	if s.setup.request.NoRequeue || s.setup.command == nil {
		err = errors.New("the job has --no-requeue, or no script")
	} else {
		err = os.WriteFile(s.setup.task.RequeueFile, nil, 0o666)
	}
	if err != nil {
		_ = caller.send(&controlReply{Error: "cannot requeue: " + err.Error()})
		return
	}
	wasRequeued := s.isRequeued.Swap(true)
	_ = caller.send(&controlReply{})
	if wasRequeued { // a handler of SIGTERM may ask again
		return
	}
	s.reportCancellation("JOB REQUEUE")
	_ = syscall.Kill(0, syscall.SIGTERM) // the group has at least this process
	time.AfterFunc(s.setup.job.Grace, func() { s.sendSignal(&signalRequest{Number: syscall.SIGKILL, ToScript: true, ToRanks: true}) })
}
