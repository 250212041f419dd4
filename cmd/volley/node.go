// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newNodeCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "node COMMAND",
		Short: "Drain, resume, preempt or remove nodes",
		Long: `Drain, resume, preempt or remove nodes.

A NODE is a name from volley nodes, or an id from volley nodes -o wide. A name shared
by several nodes is refused; the error lists their ids.`,
		Example: "  volley node drain gpu-3 --deadline 10m --reason 'new driver' --wait\n  volley node resume gpu-3",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			return usagef("node %q: want drain, preempt, resume or rm%s", args[0], suggestCommand(cmd, args[0]))
		},
	}
	for _, s := range []*cobra.Command{newNodeDrainCommand(a), newNodePreemptCommand(a), newNodeResumeCommand(a), newNodeRmCommand(a)} {
		s.Long = strings.TrimRight(s.Long, "\n") + "\n" + exitHelp("node "+s.Name())
		s.DisableFlagsInUseLine = true
		s.ValidArgsFunction = completeNode(a, 0, s.Name())
		s.Args = func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return &usageError{err: wrongArgs(cmd, args), command: cmd.CommandPath()}
			}
			return nil
		}
		c.AddCommand(s)
	}
	return c
}

type drainOptions struct {
	deadline    duration
	hasDeadline bool
	reason      string
	wait        bool
}

func newNodeDrainCommand(a *app) *cobra.Command {
	var o drainOptions
	c := &cobra.Command{
		Use:   "drain NODE...",
		Short: "Stop giving work to a node",
		Long: `Stop giving work to nodes. Tasks that have not started move elsewhere at once, and
running tasks may finish. Those still running at --deadline are stopped (SIGTERM, then
SIGKILL after the job's grace period) and queued again without using up an attempt.
--deadline 0 stops them now.

A drain survives restarts and lasts until volley node resume. Repeating it with the
same deadline and reason changes nothing; other values replace it and restart the
deadline.

With --wait the command returns when the nodes have no tasks left. Ctrl-C stops the
waiting, not the drain.`,
		Example: "  volley node drain gpu-3\n  volley node drain gpu-3 gpu-4 --deadline 10m --reason 'new driver' --wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.hasDeadline = cmd.Flags().Changed("deadline")
			return drainNodes(cmd.Context(), a, args, o)
		},
	}
	f := c.Flags()
	f.Var(&o.deadline, "deadline", "stop tasks that still run after this time, as in 10m (default: let them finish)")
	f.StringVar(&o.reason, "reason", "", "`text` to show as the reason in volley nodes")
	f.BoolVar(&o.wait, "wait", false, "wait until the nodes have no tasks left")
	return c
}

func newNodePreemptCommand(a *app) *cobra.Command {
	var in time.Duration
	c := &cobra.Command{
		Use:   "preempt NODE...",
		Short: "Simulate a Spot termination notice",
		Long: `Send nodes a termination notice, as a cloud does before it reclaims a Spot instance.
They take no more work, and their tasks resume from checkpoints or restart elsewhere.
The machines stay up, and take work again when the time is over.`,
		Example: "  volley node preempt gpu-3 --in 2m",
		RunE: func(cmd *cobra.Command, args []string) error {
			if in < 0 || in > time.Hour {
				return usagef("--in %s: want a time of at most 1h", in)
			}
			return forEachNode(cmd.Context(), a, args, func(ctx context.Context, s *session, name string) (string, error) {
				_, err := s.Preempt(ctx, name, in)
				return "got a termination notice: it ends in " + render.Duration(in), err
			})
		},
	}
	c.Flags().DurationVar(&in, "in", 2*time.Minute, "time until the simulated termination, as in 30s")
	return c
}

func newNodeResumeCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "resume NODE...",
		Short:   "End the drain of a node",
		Long:    "Give work to drained nodes again. Tasks that are already being stopped still stop.",
		Example: "  volley node resume gpu-3",
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEachNode(cmd.Context(), a, args, func(ctx context.Context, s *session, name string) (string, error) {
				n, err := s.Resume(ctx, name)
				if err != nil {
					return "", err
				}
				return awaitResumed(ctx, s, n)
			})
		},
	}
}

// resumeTimeout is how long a worker has to confirm that it takes work again.
const (
	resumeTimeout = 5 * time.Second
	resumePoll    = 100 * time.Millisecond
)

// awaitResumed checks that a node takes work again. One with a termination notice does not.
func awaitResumed(ctx context.Context, s *session, n *volleyv1.Node) (string, error) {
	for end := time.Now().Add(resumeTimeout); n.GetState() == volleyv1.NodeState_NODE_STATE_DRAINING && time.Now().Before(end); {
		select {
		case <-time.After(resumePoll):
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
		nodes, err := s.Nodes(ctx)
		if err != nil {
			return "", err
		}
		if i := slices.IndexFunc(nodes, func(o *volleyv1.Node) bool { return o.GetId() == n.GetId() }); i >= 0 {
			n = nodes[i]
		}
	}
	if n.GetState() != volleyv1.NodeState_NODE_STATE_DRAINING && n.GetFault() == "" {
		return "accepts work again" + offlineSuffix(n), nil
	}
	why := "its worker is stopping, or its machine is about to be terminated"
	if left := render.TimeLeft(n, time.Now()); left != "" {
		why = "its machine is terminated " + left
	} else if n.GetFault() != "" {
		why = "it is closed until it is well again: " + render.Clean(n.GetFault())
	}
	return "", &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("node %s accepts no work: %s", render.Clean(n.GetName()), why)}
}

func newNodeRmCommand(a *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use:   "rm NODE...",
		Short: "Remove a node that is lost or has left",
		Long: `Remove nodes that are LOST or LEFT; this also happens automatically after a week.
Other nodes are refused: drain them and stop their worker first.

After a restart of the coordinator, a DISCONNECTED node keeps its tasks for ten minutes.
If its machine is gone, --force removes it and queues them again at once.

Records of the tasks that ran there are kept. If the worker returns, its node is
added again, without its drain.`,
		Example: "  volley node rm gpu-3",
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEachNode(cmd.Context(), a, args, func(ctx context.Context, s *session, name string) (string, error) {
				remove := s.RemoveNode
				if force {
					remove = s.ForceRemoveNode
				}
				_, err := remove(ctx, name)
				return "is removed", err
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "also remove a DISCONNECTED node; if its worker still runs, tasks may run twice")
	return c
}

// forEachNode applies an action to every node, and continues after errors.
func forEachNode(ctx context.Context, a *app, names []string, do func(context.Context, *session, string) (string, error)) error {
	return a.withSession(ctx, func(s *session) error { return applyToNodes(ctx, a, s, names, do) })
}

func applyToNodes(ctx context.Context, a *app, s *session, names []string, do func(context.Context, *session, string) (string, error)) (errs error) {
	for _, name := range names {
		text, err := do(ctx, s, name)
		switch {
		case err == nil:
			fmt.Fprintf(a.out, "node %s %s\n", render.Clean(name), text)
		case errs != nil:
			a.printError(a.err, exitStatus(ctx, err), err)
		default:
			errs = err
		}
	}
	return errs
}

func drainNodes(ctx context.Context, a *app, names []string, o drainOptions) error {
	return a.withSession(ctx, func(s *session) error {
		var ids []string
		err := applyToNodes(ctx, a, s, names, func(ctx context.Context, s *session, name string) (string, error) {
			req := &volleyv1.DrainNodeRequest{Node: name, Reason: o.reason}
			if o.hasDeadline {
				ms := time.Duration(o.deadline).Milliseconds()
				req.DeadlineMs = &ms
			}
			n, err := s.Drain(ctx, req)
			if err != nil {
				return "", err
			}
			ids = append(ids, n.GetId())
			return drainText(n, time.Now()), nil
		})
		if !o.wait {
			return err
		}
		return errors.Join(err, awaitDrained(ctx, a.err, s, ids))
	})
}

// drainText describes the progress of a drain.
func drainText(n *volleyv1.Node, now time.Time) string {
	text := "is draining: "
	switch {
	case n.GetLeased() == 0:
		return "is drained" + offlineSuffix(n)
	case n.GetRunning() == 0:
		text += render.Plural(n.GetLeased(), "task") + " to requeue"
	default:
		text += render.Plural(n.GetRunning(), "running task")
	}
	switch {
	case n.GetDrainStopping():
		text += ", being stopped"
	case n.GetDrainDeadlineAt() > 0:
		text += ", to be stopped at " + timeOfDay(n.GetDrainDeadlineAt(), now)
	}
	return text + offlineSuffix(n)
}

// offlineSuffix names the state of a node that is not connected.
func offlineSuffix(n *volleyv1.Node) string {
	switch n.GetState() {
	case volleyv1.NodeState_NODE_STATE_LOST, volleyv1.NodeState_NODE_STATE_LEFT, volleyv1.NodeState_NODE_STATE_DISCONNECTED:
		return fmt.Sprintf(" (it is %s)", render.Enum(n.GetState()))
	}
	return ""
}

// timeOfDay formats a time of day, with the date if it is more than 12 hours away.
func timeOfDay(ms int64, now time.Time) string {
	t := time.UnixMilli(ms)
	if d := t.Sub(now); d > 12*time.Hour || d < -12*time.Hour {
		return t.Format("Jan 2 15:04")
	}
	return t.Format("15:04:05")
}

// drainPoll is the polling interval of drain --wait.
const drainPoll = 500 * time.Millisecond

// awaitDrained waits until the nodes have no tasks, and prints their progress to stderr.
func awaitDrained(ctx context.Context, stderr io.Writer, s *session, ids []string) error {
	said := map[string]string{}
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for {
		nodes, err := s.Nodes(ctx)
		if err != nil {
			return err
		}
		left := 0
		for _, id := range ids {
			i := slices.IndexFunc(nodes, func(n *volleyv1.Node) bool { return n.GetId() == id })
			if i < 0 || nodes[i].GetLeased() == 0 && nodes[i].GetDrainSince() > 0 {
				continue // removed, or drained
			}
			n := nodes[i]
			if n.GetDrainSince() == 0 {
				return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("node %s is no longer draining: it was resumed", render.Clean(n.GetName()))}
			}
			left++
			if text := drainText(n, time.Now()); said[id] != text {
				said[id] = text
				fmt.Fprintf(stderr, "node %s %s\n", render.Clean(n.GetName()), text)
			}
		}
		if left == 0 {
			fmt.Fprintf(stderr, "%s drained\n", render.Plural(len(ids), "node"))
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// nodeCompletions are the nodes to which a command can be applied.
func nodeCompletions(nodes []*volleyv1.Node, command string, args []string, prefix string) []cobra.Completion {
	of := map[string]int{}
	for _, n := range nodes {
		of[n.GetName()]++
	}
	var list []cobra.Completion
	for _, n := range nodes {
		away := n.GetState() == volleyv1.NodeState_NODE_STATE_LOST || n.GetState() == volleyv1.NodeState_NODE_STATE_LEFT
		switch {
		case command == "rm" && !away, command == "resume" && n.GetDrainSince() == 0, command == "drain" && (away || n.GetDrainSince() > 0):
			continue
		}
		word := n.GetName()
		if of[word] > 1 {
			word = n.GetId()
		}
		if strings.HasPrefix(word, prefix) && !slices.Contains(args, word) {
			list = append(list, cobra.CompletionWithDesc(word, render.Enum(n.GetState())))
		}
	}
	return list
}
