// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"

	"github.com/creack/pty"
	"golang.org/x/sys/unix"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

// Shell is the worker's end of one call of `volley shell`. Its program runs beside a task like that of another rank.
type Shell struct {
	// Start is what the user asks for.
	Start *volleyv1.ShellStart

	call volleyv1.ShellService_ServeShellClient
	size *volleyv1.TerminalSize // nil: the program gets pipes
	// terminal is the worker's side of the program's terminal; nil: it has none.
	terminal *os.File
}

// AcceptShell answers a ticket. The call lasts at most as long as ctx, which must end.
func AcceptShell(ctx context.Context, coordinator volleyv1.ShellServiceClient, ticket string) (*Shell, error) {
	call, err := coordinator.ServeShell(ctx)
	if err != nil {
		return nil, err
	}
	_ = call.Send(&volleyv1.ServeShellRequest{Ticket: ticket}) // Recv has the cause
	first, err := call.Recv()
	if err != nil {
		return nil, err
	}
	return &Shell{Start: first.GetRequest().GetStart(), call: call, size: first.GetRequest().GetTerminal()}, nil
}

// Context ends with the call.
func (s *Shell) Context() context.Context { return s.call.Context() }

// Send passes output to the user.
func (s *Shell) Send(m *volleyv1.ExecResponse) error {
	return s.call.Send(&volleyv1.ServeShellRequest{Output: m})
}

// Recv returns the user's next input, and follows the size of the user's terminal.
func (s *Shell) Recv() (*volleyv1.ExecRequest, error) {
	m, err := s.call.Recv()
	s.resizeTerminal(m.GetRequest().GetTerminal())
	return m.GetRequest().GetInput(), err
}

// Write shows a message to the user, before the program starts.
func (s *Shell) Write(text []byte) (int, error) {
	return len(text), s.Send(&volleyv1.ExecResponse{Stderr: text})
}

func (s *Shell) resizeTerminal(size *volleyv1.TerminalSize) {
	if s.terminal == nil || size == nil {
		return
	}
	if raw, err := s.terminal.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // it is closed when the program has ended
			_ = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: uint16(size.GetRows()), Col: uint16(size.GetColumns())})
		})
	}
}

// RunBeside runs a program beside a task, and returns when the user has all its output.
func (s *Shell) RunBeside(task Rank, b *runner.Beside) error {
	openStreams := openPipes
	if s.size != nil {
		openStreams = s.openTerminal
	}
	theirs, ours, err := openStreams()
	if err != nil {
		return err
	}
	program, err := task.RunBeside(s.Context(), b, theirs)
	closeFiles(theirs)
	if err != nil {
		closeFiles(ours)
		return err
	}
	return s.relayToEnd(program, ours)
}

// RelayPort connects the user with Start.Port, until either side hangs up.
func (s *Shell) RelayPort() error {
	port := strconv.Itoa(int(s.Start.GetPort()))
	conn, err := new(net.Dialer).DialContext(s.Context(), "tcp", "[::1]:"+port)
	if err != nil {
		conn, err = new(net.Dialer).DialContext(s.Context(), "tcp", "127.0.0.1:"+port)
	}
	if err != nil {
		return fmt.Errorf("nothing answers on port %d of the task's node: %w", s.Start.GetPort(), err)
	}
	defer conn.Close() //nolint:errcheck // either side may have hung up
	theirs, ours, err := openPipes()
	if err != nil {
		return err
	}
	return s.relayToEnd(&portProgram{conn: conn.(*net.TCPConn), streams: theirs}, ours)
}

func (s *Shell) relayToEnd(program Program, streams [3]*os.File) error {
	_ = s.Send(&volleyv1.ExecResponse{Begun: true}) // if the call has ended, the relay stops the program
	if err := relayProgram(s, program, streams); err != nil {
		return err
	}
	<-s.Context().Done() // to end the call from here would drop what is on its way
	return nil
}

// openTerminal is openPipes for a terminal. The worker has no end for stderr.
func (s *Shell) openTerminal() (theirs, ours [3]*os.File, _ error) {
	master, slave, err := pty.Open()
	if err != nil {
		return theirs, ours, fmt.Errorf("open a terminal on the node: %w", err)
	}
	defer master.Close()
	theirs = [3]*os.File{slave, slave, slave}
	masterFD := master.Fd()
	for i := range 2 {
		// Only a file that is nonblocking from its start has deadlines.
		fd, err := unix.FcntlInt(masterFD, unix.F_DUPFD_CLOEXEC, 0)
		if err == nil {
			err = unix.SetNonblock(fd, true)
			ours[i] = os.NewFile(uintptr(fd), "terminal")
		}
		if err != nil {
			closeFiles(theirs, ours)
			return theirs, ours, err
		}
	}
	s.terminal = ours[1]
	s.resizeTerminal(s.size)
	return theirs, ours, nil
}

// portProgram is a TCP connection in the place of a program.
type portProgram struct {
	conn    *net.TCPConn
	streams [3]*os.File
}

func (p *portProgram) Signal(syscall.Signal) {}

func (p *portProgram) Stop() { _ = errors.Join(p.conn.Close(), p.streams[1].Close()) }

func (p *portProgram) Wait() (runner.Result, error) {
	var input sync.WaitGroup
	input.Go(func() {
		_, _ = io.Copy(p.conn, p.streams[0]) // either side may hang up
		_ = p.conn.CloseWrite()
	})
	_, _ = io.Copy(p.streams[1], p.conn)
	p.Stop()
	closeFiles(p.streams)
	input.Wait()
	return runner.Result{}, nil
}
