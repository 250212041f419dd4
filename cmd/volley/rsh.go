// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/rsh"
)

// rshName is the first argument of the ssh replacement. It bypasses cobra: it takes ssh's
// arguments, exits with the program's status, and must start fast because mpirun starts one per
// node.
const rshName = "rsh"

const rshHelp = `Run a program on another node of a multi-node job, in place of ssh.

It works only inside the tasks of a multi-node job, and needs no login, key or sshd.
The other node's worker runs the program beside the task there, with that task's
user, files, environment and limits. HOST is a name from the file $VOLLEY_HOSTFILE.
The program ends when this command or that task ends.

Open MPI uses it automatically (OMPI_MCA_plm_rsh_agent is set for tasks), so
"mpirun -n 8 ./prog" in the main node's task starts processes on all nodes.

USAGE
  volley rsh [ssh options, ignored] HOST COMMAND...

EXIT STATUS
  the program's, or 255 if it could not be run
`

const (
	// exitRsh is what ssh ends with when it has not run the program.
	exitRsh = 255
	// rshDialTimeout is how long the worker may take to accept the connection: mpirun opens many
	// at once.
	rshDialTimeout = 20 * time.Second
)

// remoteShell is `volley rsh`.
func remoteShell(args []string, in io.Reader, out, errs io.Writer, getenv func(string) string) int {
	fail := func(err error) int {
		fmt.Fprintln(errs, "volley rsh:", err)
		return exitRsh
	}
	req, stdin, err := parseRsh(args)
	if errors.Is(err, errRshHelp) {
		_, _ = io.WriteString(out, rshHelp)
		return exitOK
	}
	if err != nil {
		return fail(err)
	}
	path := getenv("VOLLEY_SOCKET")
	if path == "" {
		return fail(errors.New("VOLLEY_SOCKET is not set: it works within the tasks of multi-node jobs only"))
	}
	conn, err := dialAgent(path, req)
	if err != nil {
		return fail(err)
	}
	defer func() { _ = conn.Close() }() // all was said, or nobody listens
	code, err := relayRsh(conn, stdin, in, out, errs)
	if err != nil {
		return fail(fmt.Errorf("%s: %w", req.Host, err))
	}
	return code
}

var errRshHelp = errors.New("help is asked for")

// Options of ssh and rsh that have an argument, and those that have none.
const (
	rshWithArgument = "BbcDEeFIiJLlmOopQRSWw"
	rshPlain        = "1246AaCfGgKkMNnqsTtVvXxYyd"
)

// parseRsh reads a command line as ssh does: options, host, and all else is the
// command.
func parseRsh(args []string) (req *rsh.Request, stdin bool, err error) {
	stdin = true
	for len(args) > 0 && strings.HasPrefix(args[0], "-") && args[0] != "-" {
		arg := args[0]
		args = args[1:]
		switch {
		case arg == "--":
			return hostAndLine(args, stdin)
		case arg == "-h", arg == "--help":
			return nil, false, errRshHelp
		case strings.ContainsRune(rshWithArgument, rune(arg[1])):
			if len(arg) > 2 {
				break // "-lname"
			}
			if len(args) == 0 {
				return nil, false, fmt.Errorf("option %s has no argument", arg)
			}
			args = args[1:]
		default:
			for _, c := range arg[1:] {
				if !strings.ContainsRune(rshPlain, c) {
					return nil, false, fmt.Errorf("unknown option %s", arg)
				}
				stdin = stdin && c != 'n'
			}
		}
	}
	return hostAndLine(args, stdin)
}

func hostAndLine(args []string, stdin bool) (*rsh.Request, bool, error) {
	if len(args) == 0 {
		return nil, false, errors.New("no host is named; see volley rsh --help")
	}
	host := args[0]
	if at := strings.LastIndexByte(host, '@'); at >= 0 {
		host = host[at+1:] // tasks have one user
	}
	// Options may follow the host, as mpirun of some versions puts them.
	args = slices.Clone(args[1:])
	for len(args) > 0 && args[0] == "-n" {
		args, stdin = args[1:], false
	}
	req := &rsh.Request{Host: host, Line: strings.Join(args, " ")}
	if strings.TrimSpace(req.Line) == "" {
		return nil, false, fmt.Errorf("no command for %s: there is no login, only programs", host)
	}
	return req, stdin, nil
}

// dialAgent asks the worker of this task, and waits until the program is about to
// be started.
func dialAgent(path string, req *rsh.Request) (net.Conn, error) {
	line, err := req.Append(nil)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(rshDialTimeout)
	buf := make([]byte, rsh.MaxFrame)
	for pause := time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		conn, err := net.Dial("unix", path)
		if err == nil {
			if _, err = conn.Write(line); err == nil {
				var k rsh.Kind
				var data []byte
				switch k, data, err = rsh.Read(conn, buf); {
				case err == nil && k == rsh.Ready:
					return conn, nil
				case err == nil && k == rsh.Error:
					_ = conn.Close()
					return nil, errors.New(string(data))
				case err == nil:
					err = errors.New("cannot parse the worker's reply; it may be an older version")
				}
			}
			_ = conn.Close()
		}
		// The worker is at its connection limit, or is restarting and will listen again soon.
		again := errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, io.EOF) ||
			errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		if !again || time.Now().After(deadline) {
			return nil, fmt.Errorf("the worker of this task: %w", err)
		}
		time.Sleep(pause + rand.N(pause))
	}
}

// relayRsh copies streams and signals between this process and the remote program.
func relayRsh(conn net.Conn, stdin bool, in io.Reader, out, errs io.Writer) (int, error) {
	var mu sync.Mutex // of frames
	send := func(k rsh.Kind, data []byte) error {
		mu.Lock()
		defer mu.Unlock()
		return rsh.Write(conn, k, data)
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	defer signal.Stop(signals)
	go func() {
		for s := range signals {
			if n, ok := s.(syscall.Signal); ok {
				_ = send(rsh.Signal, []byte{byte(n)}) // Read says that it has gone
			}
		}
	}()
	// Flow control for stdin, so that signals are never stuck behind it.
	free := make(chan int, 1)
	free <- rsh.Window
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		buf := make([]byte, rsh.MaxFrame)
		for room := 0; stdin; {
			if room == 0 {
				select {
				case room = <-free:
				case <-ended:
					return
				}
			}
			n, err := in.Read(buf[:min(room, len(buf))])
			room -= n
			if n > 0 && send(rsh.Stdin, buf[:n]) != nil {
				return
			}
			if err != nil {
				break
			}
		}
		_ = send(rsh.StdinEnd, nil)
	}()
	buf := make([]byte, rsh.MaxFrame)
	for {
		k, data, err := rsh.Read(conn, buf)
		if err != nil {
			return 0, fmt.Errorf("the worker of this task has gone, and the program with it: %w", err)
		}
		switch k {
		case rsh.Stdout:
			_, err = out.Write(data)
		case rsh.Stderr:
			_, err = errs.Write(data)
		case rsh.StdinAck:
			var more uint32
			if more, err = rsh.ParseStdinAck(data); err == nil {
				select { // whoever receives it takes all there is
				case free <- int(more):
				case room := <-free:
					free <- room + int(more)
				}
			}
		case rsh.Exit:
			if len(data) == 1 {
				return int(data[0]), nil
			}
		case rsh.Error:
			return 0, errors.New(string(data))
		}
		if err != nil {
			return 0, err // nobody reads any more: the end of the connection is that of the program
		}
	}
}

// ownProgram is the path of this program; empty: it is not known.
func ownProgram() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	return path
}
