// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/coordinator"
)

const (
	// launcherTimeout is how long a command waits for a launcher to connect.
	launcherTimeout = 10 * time.Second
	// invitationPause keeps a host that is down from delaying every command.
	invitationPause = 30 * time.Second
	// exitOfSSH is the status with which ssh reports a host that it cannot reach.
	exitOfSSH = 255
)

// hostCommand is a line for the shell of a host.
type hostCommand struct {
	Line  string
	Stdin []byte
}

// outcome is how a hostCommand has ended. With a Message it is an error.
type outcome struct {
	Stdout, Message string
	Status          int
}

func (o outcome) Error() string { return o.Message }

// ExitCode is that of exec.ExitError.
func (o outcome) ExitCode() int { return o.Status }

func runHere(ctx context.Context, c hostCommand) outcome {
	stdout, status, err := coordinator.RunAsHost(ctx, bytes.NewReader(c.Stdin), c.Line)
	if err != nil {
		return outcome{stdout, err.Error(), status}
	}
	return outcome{Stdout: stdout}
}

// acceptCommand returns when a command has begun or the connection has ended. The command ends with the connection.
func acceptCommand(ctx context.Context, conn net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	var c hostCommand
	if err := readMessage(conn, &c); err != nil {
		cancel()
		return
	}
	go func() { _ = writeMessage(conn, runHere(ctx, c)) }()
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		cancel()
	}()
}

// launcher is the server's side of a host's launcher.
type launcher struct {
	token string // under server.mu; empty until it is invited
	// idle hands out the connections that wait for a command.
	idle        chan launcherConn
	connections atomic.Int32
	invitedAt   atomic.Int64 // Unix seconds
}

type launcherConn struct {
	net.Conn
	// ended is closed when result is set.
	ended  chan struct{}
	result *outcome
}

var noLauncher = outcome{Status: exitOfSSH, Message: "it is not connected to the first host; the next volley command in the job's folder tries to connect it"}

// offerConn blocks until the connection has served a command, or has ended.
func (l *launcher) offerConn(conn net.Conn) {
	l.connections.Add(1)
	l.invitedAt.Store(0)
	defer l.connections.Add(-1)
	c := launcherConn{conn, make(chan struct{}), &outcome{}}
	go func() {
		select {
		case l.idle <- c:
		case <-c.ended:
		}
	}()
	if err := readMessage(conn, c.result); err != nil {
		*c.result = noLauncher
	}
	close(c.ended)
}

func (l *launcher) runCommand(ctx context.Context, command hostCommand) outcome {
	select {
	case c := <-l.idle:
		defer context.AfterFunc(ctx, func() { _ = c.Close() })()
		_ = writeMessage(c, command) // the read fails too
		<-c.ended
		return *c.result
	case <-time.After(launcherTimeout):
	case <-ctx.Done():
	}
	return noLauncher
}

// isAlive asks, because the connection of a host that has rebooted looks open for a while.
func (l *launcher) isAlive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return l.connections.Load() > 0 && l.runCommand(ctx, hostCommand{Line: ":"}).Message == ""
}

// takeTurnToInvite reports whether the pause since the last invitation is over, and then begins the next.
func (l *launcher) takeTurnToInvite() bool {
	last := l.invitedAt.Load()
	return time.Since(time.Unix(last, 0)) > invitationPause && l.invitedAt.CompareAndSwap(last, time.Now().Unix())
}
