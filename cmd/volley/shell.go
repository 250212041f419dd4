// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/cmd/internal/plainerror"
	"github.com/volley-batch/volley/cmd/internal/taskshell"
	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/job/visit"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
	"github.com/volley-batch/volley/worker/executor"
)

func newShellCommand(a *app) *cobra.Command {
	var ports []string
	c := &cobra.Command{
		Use:   "shell JOB[:INDEX] [-- COMMAND...]",
		Short: "Open a terminal in the directory of a running or failed task",
		Long: `Open a shell, or run COMMAND, in a task's directory and with its environment.
For a failed task, the files of the project are put back while the shell is open.
The exit status is that of the shell or of COMMAND.

It works on this machine, and with your own ssh or srun on the hosts of SSH and Slurm
pools. On a cluster's other nodes the worker opens the shell, inside the task's sandbox
and for the job's owner alone.`,
		Example:           "  volley shell train:3\n  volley shell train:3 -- nvidia-smi\n  volley shell train:3 -L 6006 -- tensorboard --logdir .",
		Args:              requireJob(a, cobra.MinimumNArgs(1)),
		ValidArgsFunction: completeTask(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && cmd.ArgsLenAtDash() != 1 {
				return usagef("name one task, and put -- before a command")
			}
			return runShell(cmd.Context(), a, args[0], args[1:], ports)
		},
	}
	c.Flags().StringArrayVarP(&ports, "forward", "L", nil, "make a `PORT` of the task's node one of localhost; LOCAL:PORT gives it another number (repeatable)")
	return c
}

func runShell(ctx context.Context, a *app, name string, command, ports []string) error {
	withTerminal := term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stdout.Fd()))
	return runInTask(ctx, a, name, command, ports, withTerminal)
}

func runInTask(ctx context.Context, a *app, name string, command, ports []string, withTerminal bool) error {
	var route *taskshell.Route
	req := visit.Request{Args: command, NeedsNoLogin: slices.Index(command, batchstep.Command) == 1} // the step has its own
	// A route of the user's own needs no session, which therefore ends first: a shell may stay open for days.
	err := a.withSession(ctx, func(s *session) (err error) {
		var task *volleyv1.JobDetail
		route, task, err = locateShell(ctx, a, s, name, &req)
		if err != nil || route != nil {
			return err
		}
		through := taskshell.WorkerRoute{Service: volleyv1.NewShellServiceClient(s.Conn()), Task: req.Name, Stderr: os.Stderr}
		err = runWithPorts(ctx, a, through, ports, func() (int, error) { return through.RunShell(ctx, command, withTerminal) })
		if client.Kind(err) == client.Refused && task.GetChild() != nil && !task.GetJob().GetHidden() {
			return refusedf("%v. To run that task locally:\n  %s", err, taskshell.LineByHand(task))
		}
		return err
	})
	if err != nil || route == nil {
		return err
	}
	return runWithPorts(ctx, a, route, ports, func() (int, error) { return route.RunShell(req, withTerminal) })
}

// portRoute leads to the ports of a task's node.
type portRoute interface {
	IsLocal() bool
	ForwardPort(ctx context.Context, l net.Listener, port int)
}

// runWithPorts forwards the ports of -L for as long as run, which returns an exit status, takes.
func runWithPorts(ctx context.Context, a *app, route portRoute, ports []string, run func() (int, error)) error {
	var forwards sync.WaitGroup
	defer forwards.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, text := range ports {
		first, second, _ := strings.Cut(strings.Replace(text, ":localhost:", ":", 1), ":")
		local, err1 := strconv.ParseUint(first, 10, 16)
		port, err2 := strconv.ParseUint(cmp.Or(second, first), 10, 16)
		if err1 != nil || err2 != nil || port == 0 {
			return usagef("-L %s: want PORT or LOCAL:PORT, as in 6006", text)
		}
		if route.IsLocal() && local == port {
			continue
		}
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:"+first)
		if err != nil {
			return refusedf("-L %s: %s; `-L 0:%d` takes a free port", text, plainerror.Describe(err), port)
		}
		fmt.Fprintf(a.err, "http://%s leads to port %d of the task's node\n", l.Addr(), port)
		forwards.Go(func() { route.ForwardPort(ctx, l, int(port)) })
	}
	status, err := run()
	if status != 0 {
		return &reportedError{&commandExit{status}}
	}
	return err
}

// locateShell names a task in req. The route is nil if only the task's worker can open the shell.
func locateShell(ctx context.Context, a *app, s *session, name string, req *visit.Request) (*taskshell.Route, *volleyv1.JobDetail, error) {
	ref, err := resolveJob(ctx, s, a.err, name)
	if err != nil {
		return nil, nil, err
	}
	d, err := s.Job(ctx, ref)
	switch job := d.GetJob(); {
	case err != nil:
		return nil, nil, err
	case job.GetReadOnly() || job.GetHidden():
		req.Name = ref.String()
		return nil, d, nil // the coordinator refuses, and so has it in its audit log
	case job.GetFlow():
		return nil, nil, flowNeedsStep("shell", d)
	case d.GetChild() == nil && job.GetSize() == 1:
		return locateShell(ctx, a, s, refAt(job, 0).String(), req)
	case d.GetChild() == nil:
		return nil, nil, usagef("job %s has %d tasks: name one, as in %s", ref.ID, job.GetSize(), refAt(job, 0))
	}
	found, err := s.DescribePlaces(ctx, ref.String())
	if err != nil {
		return nil, nil, err
	}
	if len(found) == 0 || len(found[0].GetChild().GetAttempts()) == 0 {
		return nil, nil, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("%s has not started: `volley why %[1]s` says why", ref)}
	}
	place := found[0].GetPlace()
	route := routeToTask(a, d.GetSpec(), place)
	req.Name, req.Attempts = ref.String(), []visit.Attempt{taskshell.AttemptAt(place)}
	req.IsRunning = found[0].GetChild().GetState() == volleyv1.JobState_JOB_STATE_RUNNING
	if l := place.GetLogin(); l != nil && l.GetSshHost() == "" && !place.GetConnected() {
		fmt.Fprintf(a.err, "the allocation of %s has ended, so this shell is on the login node\n", ref)
	}
	return route, d, nil
}

// routeToTask returns nil if no login of the user's leads to a place.
func routeToTask(a *app, spec *volleyv1.JobSpec, place *volleyv1.TaskPlace) *taskshell.Route {
	login, dir := proto.CloneOf(place.GetLogin()), ""
	if a.addr() == "" {
		dir, _ = opener(a).FindDir(false) // the session has had its error
	}
	data, _ := filepath.Abs(filepath.Join(dir, "worker"))
	switch {
	case place != nil && dir != "" && place.GetNodeId() == worker.ReadNodeID(data):
		login = &volleyv1.NodeLogin{Uid: uint32(os.Geteuid()), DataDir: data}
	case login == nil:
		return nil
	case login.SshHost != "":
		login.SlurmJob = ""
		if dir == "" {
			login.SshOptions = nil // they are for the coordinator's account, and could run any program here
		}
	case place.GetConnected() && login.SlurmJob == "": // PBS
		return nil
	default:
		if dir != "" {
			login.SshHost = detached.LoginOf(dir, spec.GetPlacement().GetPool())
		}
		if !place.GetConnected() {
			login.SlurmJob = ""
		}
	}
	route := &taskshell.Route{Login: login, Stderr: os.Stderr}
	if route.IsLocal() {
		login.Program = executablePath()
	}
	return route
}

// visitMain is what a taskshell.Route starts on a node.
func visitMain(request string) int {
	status, err := executor.VisitTask(request)
	if err == nil {
		return status
	}
	fmt.Fprintln(os.Stderr, "volley:", err)
	if errors.Is(err, executor.ErrTaskGone) {
		return exitNotFound
	}
	return exitUsage
}
