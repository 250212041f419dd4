// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newCoordinatorStatusCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "List the coordinators of the cluster",
		Long:  "List the coordinators with their role and replication lag.",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return runCoordinatorStatus(cmd.Context(), a) },
	}
	a.outputFlag(c, "table", listFormats)
	return c
}

func runCoordinatorStatus(ctx context.Context, a *app) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	return a.withCluster(ctx, func(c *client.Client) error {
		r, err := c.Coordinators(ctx)
		if err != nil {
			return err
		}
		return printList(a, format, "coordinators", coordinatorListing(time.Now()), render.Slice(r.GetCoordinators()))
	})
}

func coordinatorListing(now time.Time) render.Listing[*volleyv1.Coordinator] {
	number := func(get func(*volleyv1.Coordinator) uint64) func(*volleyv1.Coordinator) string {
		return func(c *volleyv1.Coordinator) string {
			if c.GetUnreachable() != "" {
				return "-"
			}
			return strconv.FormatUint(get(c), 10)
		}
	}
	return render.Listing[*volleyv1.Coordinator]{
		Name: (*volleyv1.Coordinator).GetId,
		Columns: []render.Column[*volleyv1.Coordinator]{
			{Name: "COORDINATOR", Cell: (*volleyv1.Coordinator).GetId},
			{Name: "ROLE", Cell: coordinatorRole, Paint: func(s render.Style, c *volleyv1.Coordinator, text string) string {
				switch {
				case c.GetUnreachable() != "":
					return s.Red(text)
				case c.GetLeader():
					return s.Green(text)
				}
				return text
			}},
			{Name: "ADDRESS", Cell: (*volleyv1.Coordinator).GetAddr},
			{Name: "TERM", Right: true, Cell: number((*volleyv1.Coordinator).GetTerm)},
			{Name: "LOG", Right: true, Cell: number((*volleyv1.Coordinator).GetAppliedIndex)},
			{Name: "LAG", Right: true, Cell: number((*volleyv1.Coordinator).GetLag)},
			{Name: "SNAPSHOT", Right: true, Cell: number((*volleyv1.Coordinator).GetSnapshotIndex)},
			{Name: "DISK", Right: true, Cell: func(c *volleyv1.Coordinator) string {
				if c.GetDiskFreeBytes() == 0 {
					return "-"
				}
				return render.Bytes(c.GetDiskFreeBytes()) + " free"
			}},
			{Name: "VERSION", Cell: (*volleyv1.Coordinator).GetVersion},
			{Name: "SEEN", Wide: true, Cell: func(c *volleyv1.Coordinator) string { return render.Ago(c.GetLastContactAt(), now) }},
			{Name: "GOSSIP", Wide: true, Sparse: true, Cell: (*volleyv1.Coordinator).GetGossipAddr},
			{Name: "REASON", Sparse: true, Cell: coordinatorProblem},
		},
	}
}

// coordinatorProblem describes a fault that needs an operator.
func coordinatorProblem(c *volleyv1.Coordinator) string {
	if c.GetAuditError() != "" {
		return "changes are refused: its audit log cannot be written: " + c.GetAuditError()
	}
	return c.GetUnreachable()
}

func coordinatorRole(c *volleyv1.Coordinator) string {
	switch {
	case c.GetUnreachable() != "":
		return "unreachable"
	case c.GetLeader():
		return "leader"
	case c.GetVoter():
		return "follower"
	default:
		return "joining"
	}
}

func newCoordinatorLeaveCommand(a *app) *cobra.Command {
	force := false
	c := &cobra.Command{
		Use:   "leave NAME",
		Short: "Remove a coordinator from the cluster",
		Long: `Remove a coordinator from the cluster, whether it is running or not. This is refused
if the others would have no majority. A leader hands over first. The removed
coordinator exits within seconds, now or whenever it is started; to add it again,
join with a new directory.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withCluster(cmd.Context(), func(c *client.Client) error {
				leads, err := c.RemoveCoordinator(cmd.Context(), args[0], force)
				if err != nil {
					return err
				}
				if leads != "" {
					a.printf("coordinator %s was the leader; %s is the leader now\n", args[0], render.Clean(leads))
				}
				a.printf("coordinator %s has left the cluster\n", args[0])
				return nil
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "remove the coordinator even if the others have no majority; only if it will never return")
	return c
}

func newCoordinatorTransferCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "transfer",
		Short: "Transfer the leadership to another coordinator",
		Long:  "Make the most up-to-date follower the leader, for example before maintenance.",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withCluster(cmd.Context(), func(c *client.Client) error {
				if err := c.TransferLeadership(cmd.Context()); err != nil {
					return err
				}
				a.printf("leadership transferred\n")
				return nil
			})
		},
	}
}
