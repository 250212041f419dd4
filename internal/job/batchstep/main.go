// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/volley-batch/volley/internal/job/batchscript"
)

// Words after Command that other files use.
const (
	ranksCommand   = "ranks"
	connectCommand = "connect"
)

var errUsage = errors.New("usage: volley batch-step signal SIGNAL [script|ranks|all] | requeue | attach SRUN_ARGS, in a task of a batch script")

// Main is `volley batch-step`, and returns its exit code. Without arguments it is the step. These run beside the step of
// a task, as `volley shell` starts them:
//
//	signal SIGNAL [script|ranks|all]    see SignalOwnJob; the default is all
//	requeue                             see RequeueOwnJob
//	attach SRUN_ARGS                    srun in the task; one whose script is empty ends with the first of these
func Main(args []string) int {
	status, err := runCommand(args)
	if err != nil {
		fmt.Fprintln(os.Stderr, "volley:", err)
		return 1
	}
	return status.passOn()
}

func runCommand(args []string) (exitStatus, error) {
	if len(args) == 0 {
		return runStep()
	}
	switch args[0] {
	case "signal":
		return exitStatus{}, runSignal(args[1:])
	case "requeue":
		return exitStatus{}, RequeueOwnJob()
	case "attach":
		return runAttached(args[1:])
	case ranksCommand:
		return exitStatus{}, runRanks(os.Stdin, os.Stdout)
	case connectCommand:
		return exitStatus{}, relayToStep()
	}
	return exitStatus{}, errUsage
}

func runSignal(args []string) error {
	if len(args) == 1 {
		args = []string{args[0], "all"}
	}
	if len(args) != 2 || !slices.Contains([]string{"script", "ranks", "all"}, args[1]) {
		return errUsage
	}
	number, err := batchscript.ParseSignal(args[0])
	if err != nil {
		return err
	}
	return SignalOwnJob(number, args[1] != "ranks", args[1] != "script")
}

// runAttached is an srun with the variables and the folder of the script.
func runAttached(args []string) (exitStatus, error) {
	link, reply, err := callStep(&controlRequest{Attach: true})
	if err != nil {
		return exitStatus{}, err
	}
	// The link stays open until this process exits, because the worker kills it as soon as the step has ended.
	defer keepOpen(link)
	env := newEnvironment(reply.Description.ScriptEnv)
	if terminal := os.Getenv("TERM"); terminal != "" && terminal != "dumb" {
		env["TERM"] = terminal
	}
	os.Clearenv()
	for name, value := range env {
		_ = os.Setenv(name, value) // it was a variable before
	}
	if err := os.Chdir(reply.Description.StartDir); err != nil {
		return exitStatus{}, err
	}
	status := exitStatus{Code: RunSrun(append([]string{"--overlap"}, args...))}
	_ = link.send(status) // the task has ended before
	return status, nil
}

// openLinks are safe from the garbage collector, which would close them.
var openLinks []*link

func keepOpen(l *link) { openLinks = append(openLinks, l) }

// relayToStep connects standard input and output with the step, for a program on another node.
func relayToStep() error {
	signal.Ignore(syscall.SIGTERM) // the answer to a requeue must still arrive
	conn, err := dialOwnNode()
	if err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(conn, os.Stdin) // either way the caller has gone
		_ = conn.Close()
	}()
	_, _ = io.Copy(os.Stdout, conn) // the caller misses its answer
	return nil
}
