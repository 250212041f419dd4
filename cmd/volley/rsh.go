// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"syscall"

	"github.com/volley-batch/volley/internal/cluster/rsh"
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

// exitRsh is the exit status of ssh when it could not run the program.
const exitRsh = 255

// rshMain is `volley rsh`.
func rshMain(args []string, in io.Reader, out, errs io.Writer, getenv func(string) string) int {
	fail := func(err error) int {
		fmt.Fprintln(errs, "volley rsh:", err)
		return exitRsh
	}
	req, stdin, err := rsh.ParseArgs(args)
	if errors.Is(err, rsh.ErrHelp) {
		_, _ = io.WriteString(out, rshHelp)
		return exitOK
	}
	if err != nil {
		return fail(err)
	}
	path := getenv("VOLLEY_SOCKET")
	if path == "" {
		return fail(errors.New("VOLLEY_SOCKET is not set: it works only in the tasks of multi-node jobs"))
	}
	if dir, err := syscall.Getwd(); err == nil {
		workdir, _ := filepath.EvalSymlinks(getenv("VOLLEY_WORKDIR")) // on error empty, and dir is not below it
		req.Line = rsh.PrepareMPIDaemon(req.Line, dir, workdir)
	}
	conn, err := rsh.Dial(path, req)
	if err != nil {
		return fail(err)
	}
	defer func() { _ = conn.Close() }() // no write is pending
	code, err := rsh.Relay(conn, stdin, in, out, errs)
	if err != nil {
		return fail(fmt.Errorf("%s: %w", req.Host, err))
	}
	return code
}
