// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"github.com/volley-batch/volley/internal/sys/inherited"
	"github.com/volley-batch/volley/worker/runner"
)

const (
	socketName = "socket"
	pidName    = "pid"
	lockName   = "lock"
	logName    = "log"
	// maxLog is the size in bytes above which Launch empties the log.
	maxLog = 1 << 20
	// listenFD is where a supervisor finds its listener.
	listenFD = 3
)

// Launch starts a supervisor as a process of its own session and attaches to it.
// Command is the program and its first arguments; it has to call
// Main with those that follow them. No other supervisor may run in the directory.
func Launch(ctx context.Context, command []string, c Config) (*Client, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if len(command) == 0 {
		return nil, errors.New("supervisor: launch: no command")
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("supervisor: launch: %w", err)
	}
	// The agent creates the socket, so it can connect at once instead of polling for a supervisor that
	// may fail to start.
	socket, err := listen(c.Dir)
	if err != nil {
		return nil, fmt.Errorf("supervisor: launch: %w", err)
	}
	defer socket.Close() // the supervisor has it
	logs, err := openLog(filepath.Join(c.Dir, logName))
	if err != nil {
		return nil, fmt.Errorf("supervisor: launch: %w", err)
	}
	defer logs.Close() // the supervisor has it
	cmd := exec.Command(command[0], append(command[1:len(command):len(command)],
		"--dir", c.Dir, "--node", c.Node, "--identity", c.Identity, "--orphan", c.OrphanTimeout.String())...)
	cmd.Dir = "/" // it must not hold a directory that somebody wants to unmount
	cmd.Stdout, cmd.Stderr = logs, logs
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	runner.LeaveCPU()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("supervisor: launch: %w", err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // its end is seen on the connection
	}()
	_ = socket.Close()
	client, err := Attach(ctx, c.Dir)
	if err != nil {
		_ = cmd.Process.Kill()
		<-exited
		return nil, fmt.Errorf("launch: %w; its log is %s", err, logs.Name())
	}
	client.exited = exited
	return client, nil
}

// LockPath returns the path of the dirlock that the supervisor of dir holds.
func LockPath(dir string) string { return filepath.Join(dir, lockName) }

// SpoolDir returns where the supervisor of dir stores the exits that no agent has acknowledged.
func SpoolDir(dir string) string { return filepath.Join(dir, "spool") }

// inheritedListener returns the listener that Launch has passed to this process, and writes the pid file.
func inheritedListener(dir string) (*net.UnixListener, error) {
	f := os.NewFile(listenFD, socketName)
	l, err := net.FileListener(f)
	_ = f.Close() // the listener has its own
	if err != nil {
		return nil, fmt.Errorf("supervisor: no socket was passed: %w; it is started by workers, not by hand", err)
	}
	u, ok := l.(*net.UnixListener)
	if !ok {
		return nil, errors.Join(errors.New("supervisor: descriptor 3 is not a unix socket"), l.Close())
	}
	if err := os.WriteFile(filepath.Join(dir, pidName), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("supervisor: %w", err), u.Close())
	}
	_ = inherited.Record(SettingsPath(dir)) // it only serves a warning
	return u, nil
}

// SettingsPath is where the supervisor of a directory records what its tasks inherit from it.
func SettingsPath(dir string) string { return filepath.Join(dir, "inherited.json") }

func openLog(path string) (*os.File, error) {
	flags := os.O_CREATE | os.O_WRONLY | os.O_APPEND
	if fi, err := os.Stat(path); err == nil && fi.Size() > maxLog {
		flags |= os.O_TRUNC
	}
	return os.OpenFile(path, flags, 0o600)
}

// listen creates the socket, replacing an old one.
func listen(dir string) (*os.File, error) {
	path := filepath.Join(dir, socketName)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	short, release, err := shortSocketDir(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(short, socketName), Net: "unix"})
	if err != nil {
		return nil, err
	}
	defer func() { _ = l.Close() }() // the returned copy stays open
	l.SetUnlinkOnClose(false)
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, err
	}
	return l.File()
}

func dial(dir string) (*net.UnixConn, error) {
	short, release, err := shortSocketDir(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	conn, err := net.DialTimeout("unix", filepath.Join(short, socketName), handshakeTimeout)
	if err != nil {
		return nil, err
	}
	u, ok := conn.(*net.UnixConn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("connection is a %T", conn), conn.Close())
	}
	return u, nil
}

// Main is the entry point of the process that Launch starts, and returns when the supervisor has ended.
// args are the arguments that Launch has appended. configure, which may be nil, can change the
// configuration.
func Main(args []string, configure func(*Config)) error {
	var c Config
	f := flag.NewFlagSet("supervisor", flag.ContinueOnError)
	f.StringVar(&c.Dir, "dir", "", "directory of the supervisor")
	f.StringVar(&c.Node, "node", "", "name of its cgroups")
	f.StringVar(&c.Identity, "identity", "", "mark of its tasks")
	f.DurationVar(&c.OrphanTimeout, "orphan", 0, "how long tasks run on without an agent")
	if err := f.Parse(args); err != nil {
		return fmt.Errorf("supervisor: %w", err)
	}
	c.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	if configure != nil {
		configure(&c)
	}
	// One extra P: without an idle one, the Go scheduler looks in vain for work whenever a slot blocks in
	// the kernel.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	}
	l, err := inheritedListener(c.Dir)
	if err != nil {
		return err
	}
	// Never reset: a second signal must not end the process either.
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	return Serve(ctx, l, c)
}
