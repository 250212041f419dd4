// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/render"
)

// exitTimeout is how long a process gets to end after its input has.
const exitTimeout = 2 * time.Second

// process is a connection to the standard input and output of Host.Main, directly or through ssh.
type process struct {
	net.Conn
	cmd *exec.Cmd
	// stderr and exitErr are complete when exited is closed.
	exited  chan struct{}
	stderr  bytes.Buffer
	exitErr error
}

// callProcess starts a command in a session of its own, and sends it a request. ctx only bounds the wait for the reply.
func callProcess(ctx context.Context, args []string, r request) (*process, reply, error) {
	p, err := startProcess(args)
	if err != nil {
		return nil, reply{}, err
	}
	defer p.cutAtEnd(ctx)()
	var answer reply
	if err = skipToGreeting(p); err == nil {
		answer, err = exchange(p, r)
	}
	if err != nil {
		return nil, answer, cmp.Or(ctx.Err(), p.closeAndExplain(err))
	}
	return p, answer, nil
}

func startProcess(args []string) (*process, error) {
	syscall.ForkLock.RLock() // no other child may inherit the pair
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(pair[0])
		syscall.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "ssh"), os.NewFile(uintptr(pair[1]), "stdio")
	defer ours.Close()
	defer theirs.Close()
	p := &process{cmd: exec.Command(args[0], args[1:]...), exited: make(chan struct{})}
	p.cmd.Env = append([]string{"SSH_ASKPASS_REQUIRE=never"}, os.Environ()...)
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = theirs, theirs, &p.stderr
	p.cmd.SysProcAttr, p.cmd.WaitDelay = &syscall.SysProcAttr{Setsid: true}, 100*time.Millisecond
	if p.Conn, err = net.FileConn(ours); err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, errors.Join(err, p.Conn.Close())
	}
	go func() {
		p.exitErr = p.cmd.Wait()
		_ = p.Conn.(*net.UnixConn).CloseWrite() // what it has left in the background may hold the other end
		_ = p.SetReadDeadline(time.Now().Add(exitTimeout))
		close(p.exited)
	}()
	return p, nil
}

func skipToGreeting(r io.Reader) error {
	window := make([]byte, len(greeting))
	for string(window) != greeting {
		copy(window, window[1:])
		if _, err := io.ReadFull(r, window[len(window)-1:]); err != nil {
			return err
		}
	}
	return nil
}

// cutAtEnd makes reads and writes fail when ctx ends.
func (p *process) cutAtEnd(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = p.Conn.Close() })
}

// Close ends the process.
func (p *process) Close() error {
	_ = p.Conn.Close() // it may be closed already
	select {
	case <-p.exited:
	case <-time.After(exitTimeout):
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
		<-p.exited
	}
	return nil
}

// closeAndExplain replaces an error of the connection with the last words of the process.
func (p *process) closeAndExplain(err error) error {
	_ = p.Close()
	if _, isOfSocket := errors.AsType[*net.OpError](err); !isOfSocket && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	said := strings.TrimSpace(p.stderr.String())
	said = render.Clean(text.Clip(said[strings.LastIndex(said, "\n")+1:], 500))
	return fmt.Errorf("%s (%w)", cmp.Or(said, "the connection has ended"), cmp.Or(p.exitErr, err))
}
