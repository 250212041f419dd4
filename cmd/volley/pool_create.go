// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newPoolCreateCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "create NAME PROVIDER [HOST,HOST | @FILE] [-- OPTION...]",
		Short: "Create a pool that starts machines when work waits",
		Long: `Create a pool that starts machines when work waits, and ends them when none does.
PROVIDER is ` + pools.Kinds + `. Hosts are for ssh.
What follows -- goes to ssh, sbatch or qsub.

The coordinator tries one launch, with its own account. If that is refused, nothing is
created and the exit status is 5.`,
		Example: "  volley pool create lab ssh gpu1,gpu2\n  volley pool create hpc slurm --max 4 --time 2h -- -p gpu\n  volley run job.yaml --on hpc",
		Args:    cobra.MinimumNArgs(2),
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) (kinds []cobra.Completion, _ cobra.ShellCompDirective) {
			if len(args) == 1 {
				kinds = strings.Split(strings.Replace(pools.Kinds, " or", ",", 1), ", ")
			}
			return kinds, cobra.ShellCompDirectiveNoFileComp
		},
	}
	c.Flags().SortFlags = false
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return pools.ExplainFlagError(suggestFlag(c, err)) })
	dryRun := c.Flags().Bool("dry-run", false, "print what would be started; try and create nothing")
	replace := c.Flags().Bool("replace", false, "if the pool exists, replace its provider and scaling")
	flags := pools.AddFlags(c.Flags())
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		args := flags.Args()
		if len(args) < 2 || pools.IsReservedName(args[0]) {
			return usagef("want a name and then a provider, as in `volley pool create hpc slurm`; for --on, the name must not be a provider's or begin with \"on.\"")
		}
		pool, err := flags.NewPool(args[1], args[2:])
		if err != nil {
			return err
		}
		pool.Name = args[0]
		return createPool(cmd.Context(), a, pool, *dryRun, *replace)
	}
	return c
}

func createPool(ctx context.Context, a *app, pool *volleyv1.Pool, dryRun, replace bool) (err error) {
	s, err := opener(a).Open(ctx, folder.Needs{Create: !dryRun, AllowTemp: dryRun, Placement: folder.Placement{IsLocal: true, StartsMachines: true}})
	if err != nil {
		return err
	}
	defer s.CloseWithError(&err)
	if old, _ := pools.Find(ctx, s.Client, pool.Name); old.GetConfigured() && !dryRun && !replace {
		return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("pool %s exists already: `volley pool set %[1]s` changes it", pool.Name)}
	}
	defer noteSlowTrial(a, pool).Stop()
	tried, err := s.TryPool(ctx, pool, dryRun)
	if err != nil {
		return err
	}
	printPoolPlan(a, a.err, tried)
	switch {
	case dryRun:
		printLaunchDescription(a.out, tried.GetDescription())
		return printOffers(a, tried.GetOffers())
	case replace:
		_, err = s.PutPool(ctx, pool, "provider", "scaling")
	default:
		err = s.CreatePool(ctx, pool)
	}
	if err != nil {
		return err
	}
	a.printf("pool %s is created: %s\n`volley run FILE --on %[1]s` uses it\n\n", pool.Name, scalingText(pool))
	return printOffers(a, tried.GetOffers())
}

// noteSlowTrial explains the wait for a provider, unless the caller stops the timer soon.
func noteSlowTrial(a *app, pool *volleyv1.Pool) *time.Timer {
	return time.AfterFunc(2*time.Second, func() {
		if pool.GetProvider() != nil {
			fmt.Fprintf(a.err, "checking that %s can start a worker\n", pools.KindOf(pool.GetProvider()))
		}
	})
}

func printLaunchDescription(w io.Writer, description string) {
	if description == "" {
		return
	}
	for line := range strings.SplitSeq(strings.TrimSpace(description)+"\n", "\n") {
		fmt.Fprintln(w, render.Clean(line))
	}
}

// changeProvider gives p the provider and scaling of the stored pool, changed by the flags. It tries a changed
// provider, and returns the fields to update.
func changeProvider(ctx context.Context, s *session, p *volleyv1.Pool, flags *pools.Flags) (fields []string, _ error) {
	if !flags.Given() {
		return nil, nil
	}
	old, err := pools.Find(ctx, s.Client, p.GetName())
	if err != nil {
		return nil, err
	}
	p.Provider, p.Scaling = proto.CloneOf(old.GetPool().GetProvider()), old.GetPool().GetScaling()
	if err := flags.Apply(p); err != nil {
		return nil, err
	}
	if proto.Equal(p.Provider, old.GetPool().GetProvider()) {
		return []string{"scaling"}, nil
	}
	_, err = s.TryPool(ctx, p, false)
	return []string{"scaling", "provider"}, err
}

func newPoolResumeCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "resume NAME",
		Short:             "Let a paused pool start machines again",
		Long:              "A pool pauses when its launches fail, and \"volley pool show\" says why.\nRemove the cause, then resume it.",
		Example:           "  volley pool resume hpc",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: remoteCompleter(a, 1, offerListedPools),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSession(cmd.Context(), func(s *session) error {
				err := s.ResumePool(cmd.Context(), args[0])
				if err == nil {
					a.printf("pool %s may start machines again\n", args[0])
				}
				return err
			})
		},
	}
}
