// SPDX-License-Identifier: Apache-2.0

package taskshell

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/job/visit"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// startProgram gets a user id, a program and its arguments. It is one line, for csh. The worker's program may have left the
// host's cache, and then the newest there serves.
const startProgram = `[ "$(id -u)" = "$0" ] || { echo "volley: the task ran in the account with the id $0, which is not yours" >&2; exit 5; }; p=$1; shift; ` +
	`[ -x "$p" ] || p=$(ls -t "${p%/*/*}"/*/volley 2>/dev/null | head -n 1); exec "${p:-volley}" "$@"`

// Route is the way to the directories of one worker.
type Route struct {
	// Login has the host for ssh, which may be a login node, and the allocation for srun. Either may be empty.
	Login *volleyv1.NodeLogin
	// Stderr gets the messages of the programs on the way.
	Stderr io.Writer
}

// IsLocal reports whether the route stays on this machine.
func (r Route) IsLocal() bool { return r.Login.GetSshHost() == "" && r.Login.GetSlurmJob() == "" }

func (r Route) commandLine(req visit.Request, withTerminal bool) []string {
	l := r.Login
	req.DataDir, req.KeptDir = l.GetDataDir(), l.GetKeptDir()
	args := []string{"/bin/sh", "-c", startProgram, fmt.Sprint(l.GetUid()), l.GetProgram(), visit.Command, req.Encode()}
	srunMode, sshMode := "--unbuffered", "-T"
	if withTerminal {
		srunMode, sshMode = "--pty", "-t"
	}
	if l.GetSlurmJob() != "" {
		args = slices.Concat(strings.Fields("srun --overlap --whole --nodes=1 --ntasks=1 --mpi=none --chdir=/ --quiet"),
			[]string{"--jobid=" + l.GetSlurmJob(), "--nodelist=" + l.GetSlurmNode(), srunMode}, args)
	}
	if l.GetSshHost() == "" {
		return args
	}
	if l.GetSlurmJob() != "" {
		args = append([]string{"bash", "-lc", `exec "$0" "$@"`}, args...) // a profile may put srun on the PATH
	}
	ssh := slices.Concat([]string{"ssh", sshMode, "-oRemoteCommand=none"}, l.GetSshOptions())
	if req.Port != 0 || req.Files != nil {
		ssh = append(ssh, "-oClearAllForwardings=yes") // the user's own would clash with each other
	}
	at := strings.LastIndexByte(l.GetSshHost(), '@') + 1
	user, host := l.GetSshHost()[:at], l.GetSshHost()[at:]
	if name, port, err := net.SplitHostPort(host); err == nil {
		host, ssh = name, append(ssh, "-p", port)
	}
	return append(ssh, "--", user+strings.Trim(host, "[]"), joinWords(args))
}

func joinWords(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = sharding.ShellQuote(word)
	}
	return strings.Join(quoted, " ")
}

// RunShell runs a shell or a command on the standard streams of this process, and returns its exit status.
func (r Route) RunShell(req visit.Request, withTerminal bool) (int, error) {
	args := r.commandLine(req, withTerminal)
	return visit.RunInForeground(exec.Command(args[0], args[1:]...))
}

// Stream sends a request for files or for a port, and calls read with the data. input may be nil.
func (r Route) Stream(ctx context.Context, req visit.Request, input io.Reader, read func(io.Reader) error) error {
	args := r.commandLine(req, false)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = input, r.Stderr, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: req.Port != 0}            // the terminal is the shell's
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // so that srun ends its step
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	data := bufio.NewReader(out)
	for line := ""; err == nil && !strings.HasSuffix(line, visit.DataFollows); {
		line, err = data.ReadString('\n')
	}
	if err == nil {
		err = read(data)
	}
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		_, _ = cmd.Cancel(), out.Close()
		_ = cmd.Wait()
		return err
	}
	if err := cmd.Wait(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("%s has failed: %w", args[0], err)
	}
	return err
}

// ForwardPort connects each client of l to a port on the node's loopback, until ctx ends. `ssh -L` would not lead
// beyond a login node.
func (r Route) ForwardPort(ctx context.Context, l net.Listener, port int) {
	serveConnections(ctx, l, func(conn net.Conn) {
		// A pipe between them, so that the end of the program is not held up by a read of conn.
		input, sent, err := os.Pipe()
		if err != nil {
			return
		}
		defer input.Close()
		go func() {
			defer sent.Close()
			_, _ = io.Copy(sent, conn)
		}()
		_ = r.Stream(ctx, visit.Request{Port: port}, input, func(data io.Reader) error { // Stderr has the cause
			_, err := io.Copy(conn, data)
			return err
		})
	})
}

// serveConnections calls serve for each client of l, side by side. When ctx ends, it closes l and all connections.
func serveConnections(ctx context.Context, l net.Listener, serve func(net.Conn)) {
	var connections sync.WaitGroup
	defer connections.Wait()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		connections.Go(func() {
			defer conn.Close() //nolint:errcheck // either side may have hung up
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			serve(conn)
		})
	}
}
