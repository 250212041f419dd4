// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/creack/pty"
	"golang.org/x/sys/unix"
)

// allRanks is the rankOrder.Rank of the input that ranks share.
const allRanks = -1

// gpuVariables list the GPUs of a task in the same order.
var gpuVariables = []string{"CUDA_VISIBLE_DEVICES", "NVIDIA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES"}

// nodeLaunch is the first message from srun to `volley batch-step ranks`. Orders follow, and the end of them kills the ranks.
type nodeLaunch struct {
	// Dir has one item.
	Env, Dir rawStrings
	Ranks    []rankLaunch
	MainNode *description
	// IsOnOtherNode says that the receiver is started by `volley rsh`, with the variables and folder of the task there.
	IsOnOtherNode bool
}

type rankLaunch struct {
	Number  int
	Command rawStrings
	// Env is added to that of the node.
	Env []string
	// GPUs are positions among those of the task.
	GPUs     []int
	HasInput bool
	// JoinsStreams makes its standard error the same as its output, which keeps their order.
	JoinsStreams bool
	// Terminal is nil unless it gets one.
	Terminal *pty.Winsize
}

// rankOrder is a signal, a new size of the terminal, or else input.
type rankOrder struct {
	Signal    syscall.Signal `json:",omitempty"`
	Terminal  *pty.Winsize   `json:",omitempty"`
	Rank      int
	Input     []byte `json:",omitempty"`
	EndsInput bool   `json:",omitempty"`
}

// rankEvent is the answer to an order with input, the end of a rank, or else its output.
type rankEvent struct {
	Rank      int
	TookInput bool        `json:",omitempty"`
	Exit      *exitStatus `json:",omitempty"`
	// Stream is 0 for standard output and 1 for standard error.
	Stream int    `json:",omitempty"`
	Output []byte `json:",omitempty"`
}

// eventWriter sends what is written to it as the output of a rank.
type eventWriter struct {
	srun         *link
	rank, stream int
}

func (w eventWriter) Write(data []byte) (int, error) {
	return len(data), w.srun.send(&rankEvent{Rank: w.rank, Stream: w.stream, Output: data})
}

// runRanks is `volley batch-step ranks`. It runs the ranks of one step on one node.
func runRanks(orders io.Reader, events io.WriteCloser) error {
	catchTermination() // srun says which signals the ranks get
	srun := newLink(orders, events)
	var launch nodeLaunch
	if err := srun.receive(&launch); err != nil {
		return fmt.Errorf("read what srun asks for: %w", err)
	}
	nodeEnv := newEnvironment(launch.MainNode.NodeEnv)
	if launch.IsOnOtherNode {
		node, err := enterOtherNode(&launch)
		if err != nil {
			return err
		}
		defer node.leave()
		nodeEnv = node.env
	}
	if err := os.Chdir(launch.Dir[0]); err != nil {
		return err
	}
	var ranks []*rank
	var running sync.WaitGroup
	for _, described := range launch.Ranks {
		r := &rank{rankLaunch: described, srun: srun}
		ranks = append(ranks, r)
		err := r.start(listRankVariables(&launch, &described, nodeEnv))
		running.Go(func() { r.await(err) })
	}
	go obeyOrders(srun, ranks)
	running.Wait()
	return nil
}

func listRankVariables(launch *nodeLaunch, r *rankLaunch, nodeEnv environment) environment {
	env := newEnvironment(launch.Env)
	maps.Copy(env, newEnvironment(r.Env))
	env["PWD"] = launch.Dir[0]
	for _, name := range gpuVariables {
		all := strings.Split(nodeEnv[name], ",")
		var own []string
		for _, position := range r.GPUs {
			if position < len(all) {
				own = append(own, all[position])
			}
		}
		if len(own) > 0 && len(own) < len(all) { // otherwise a choice of the script stays
			env[name] = strings.Join(own, ",")
		}
	}
	return env
}

func obeyOrders(srun *link, ranks []*rank) {
	for {
		var order rankOrder
		err := srun.receive(&order)
		if err != nil {
			order = rankOrder{Signal: syscall.SIGKILL}
		}
		for _, r := range ranks {
			r.signal(order.Signal)
			r.resize(order.Terminal)
		}
		if err != nil {
			return
		}
		if order.Signal == 0 && order.Terminal == nil {
			go passInput(srun, ranks, &order)
		}
	}
}

func passInput(srun *link, ranks []*rank, order *rankOrder) {
	var writing sync.WaitGroup
	for _, r := range ranks {
		if order.Rank == allRanks || order.Rank == r.Number {
			writing.Go(func() { r.takeInput(order.Input, order.EndsInput) })
		}
	}
	writing.Wait()
	_ = srun.send(&rankEvent{Rank: order.Rank, TookInput: true}) // obeyOrders notices that srun has gone
}

// rank is one process of a step, which leads a process group. After start it is safe for concurrent use.
type rank struct {
	rankLaunch
	srun  *link
	pid   atomic.Int64 // 0: it does not run
	input *os.File     // nil: it has none
	pipes []*outputPipe
}

func (r *rank) start(env environment) error {
	streams := [3]*os.File{}
	attributes := &syscall.SysProcAttr{Setpgid: true}
	defer func() {
		for _, file := range streams {
			_ = file.Close() // it may be nil, or there twice
		}
	}()
	var err error
	if r.Terminal != nil {
		attributes = &syscall.SysProcAttr{Setsid: true, Setctty: true}
		err = r.openTerminal(&streams)
	} else {
		err = r.openPipes(&streams)
	}
	if err != nil {
		return err
	}
	pid, err := startProcess(r.Command, env, streams, attributes)
	r.pid.Store(int64(pid))
	return err
}

func (r *rank) openTerminal(streams *[3]*os.File) error {
	controller, terminal, err := pty.Open()
	if err != nil {
		return err
	}
	defer controller.Close()
	*streams = [3]*os.File{terminal, terminal, terminal}
	_ = pty.Setsize(terminal, r.Terminal) // programs have a default
	// The package leaves its file blocking, and no deadline ends the read of such a one.
	fd, err := unix.FcntlInt(controller.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		err = syscall.SetNonblock(fd, true)
	}
	if err != nil {
		return err
	}
	r.input = os.NewFile(uintptr(fd), "terminal")
	r.pipes = append(r.pipes, copyOutput(r.input, terminal, eventWriter{r.srun, r.Number, 0}))
	return nil
}

func (r *rank) openPipes(streams *[3]*os.File) (err error) {
	if r.HasInput {
		streams[0], r.input, err = os.Pipe()
	} else {
		streams[0], err = os.Open(os.DevNull)
	}
	if err != nil {
		return err
	}
	for stream := range 2 {
		if stream == 0 || !r.JoinsStreams {
			pipe, err := newOutputPipe(eventWriter{r.srun, r.Number, stream})
			if err != nil {
				return err
			}
			r.pipes = append(r.pipes, pipe)
		}
		streams[1+stream] = r.pipes[len(r.pipes)-1].writeEnd
	}
	return nil
}

// await reports the end of the rank, after its output. It needs the result of start.
func (r *rank) await(startErr error) {
	var status exitStatus
	if startErr == nil {
		status = awaitProcess(int(r.pid.Load()))
	} else { // as slurmstepd does
		errno, _ := errors.AsType[syscall.Errno](startErr)
		status.Code = cmp.Or(int(errno), 1)
		reason := startErr.Error()
		fmt.Fprintf(eventWriter{r.srun, r.Number, 1}, "slurmstepd: error: execve(): %s: %s\n", r.Command[0], strings.ToUpper(reason[:1])+reason[1:])
	}
	finishPipes(r.pipes, lingerTime)
	r.signal(syscall.SIGKILL) // what it has left in the background
	r.pid.Store(0)
	_ = r.input.Close()                                        // it may be nil, or closed
	_ = r.srun.send(&rankEvent{Rank: r.Number, Exit: &status}) // nobody is left to tell
}

func (r *rank) signal(number syscall.Signal) {
	if pid := r.pid.Load(); pid != 0 && number != 0 {
		_ = syscall.Kill(-int(pid), number) // it has just ended
	}
}

// resize does nothing for nil, and without a terminal.
func (r *rank) resize(size *pty.Winsize) {
	if size == nil || r.Terminal == nil {
		return
	}
	if raw, err := r.input.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // it has just ended
			_ = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: size.Rows, Col: size.Cols})
		})
	}
}

// takeInput blocks until the rank has room for it, or has closed its input.
func (r *rank) takeInput(data []byte, isLast bool) {
	if r.input == nil {
		return
	}
	_, _ = r.input.Write(data) // a rank need not read
	if isLast {
		_ = r.input.Close() // a terminal hangs up
	}
}
