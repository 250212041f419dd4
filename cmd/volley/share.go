// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awspolicy"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newShareCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "share COMMAND",
		Short: "See who has used how much and who is next; set weights",
		Long: `Free room goes to whoever has used least lately, divided by their weight: first between
groups (@vision), then between the users of a group (ann). A user without a group
competes with the groups. Everybody has the weight 1 unless another is set.`,
		Example: "  volley share ls\n  volley share set @vision --weight 2",
	}, newShareLsCommand(a), newShareSetCommand(a), newShareRmCommand(a), newShareImportCommand(a))
}

func newShareLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List users and groups with their use, next in line first",
		Long: `List the users and groups that have jobs, recent use or a weight, in the order in
which they get CPUs next.

  CPUS   what their tasks hold now; memory counts where it is the larger part of a node
  USED   past use as time on one CPU, after decay
  RATIO  that use as a multiple of an equal share, by weight
  NEXT   the place in line, if tasks wait that no quota holds back; short tasks that
         a worker has been given ahead are not WAITING any more

Tasks with GPUs are counted apart, in the GPU columns.`,
		Args: cobra.NoArgs,
	}
	return listCommand(a, c, "users with jobs, recent use or a weight", shareListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.ShareInfo, error) {
		r, err := s.Shares(ctx)
		return r.GetShares(), err
	})
}

func shareListing(time.Time) render.Listing[*volleyv1.ShareInfo] {
	type share = *volleyv1.ShareInfo
	name := func(s share) string {
		if s.GetUser() == "" && s.GetGroup() != "" {
			return "@" + s.GetGroup()
		}
		return s.GetUser()
	}
	return render.Listing[share]{
		Name: name,
		Columns: slices.Concat([]render.Column[share]{
			{Name: "NAME", Cell: name},
			{Name: "GROUP", Sparse: true, Cell: func(s share) string { return s.GetGroup() }},
			{Name: "WEIGHT", Right: true, Cell: func(s share) string { return weightText(s.GetWeightMicro()) }},
			{Name: "JOBS", Right: true, Cell: func(s share) string { return render.Count(s.GetJobs()) }},
			{Name: "RUNNING", Right: true, Wide: true, Cell: func(s share) string { return render.Count(s.GetRunningTasks()) }},
			{Name: "WAITING", Right: true, Cell: func(s share) string { return render.Count(s.GetCpu().GetWaitingTasks() + s.GetGpu().GetWaitingTasks()) }},
		}, shareUseColumns("CPUS", "", share.GetCpu), shareUseColumns("GPUS", "GPU ", share.GetGpu)),
	}
}

// shareUseColumns are the columns for one kind of use. Those with a prefix are left out if nobody has any.
func shareUseColumns(held, prefix string, of func(*volleyv1.ShareInfo) *volleyv1.ShareUse) []render.Column[*volleyv1.ShareInfo] {
	column := func(name string, cell func(*volleyv1.ShareUse) string) render.Column[*volleyv1.ShareInfo] {
		return render.Column[*volleyv1.ShareInfo]{Name: name, Right: true, Sparse: prefix != "", Cell: func(s *volleyv1.ShareInfo) string {
			if u := of(s); u.GetHeldMilli() > 0 || u.GetUsedSeconds() > 0 || u.GetWaitingTasks() > 0 {
				return cell(u)
			}
			return ""
		}}
	}
	return []render.Column[*volleyv1.ShareInfo]{
		column(held, func(u *volleyv1.ShareUse) string { return state.QuotaCPUs.Number(u.GetHeldMilli()) }),
		column(prefix+"USED", func(u *volleyv1.ShareUse) string { return usedText(u.GetUsedSeconds()) }),
		column(prefix+"RATIO", func(u *volleyv1.ShareUse) string { return fmt.Sprintf("%.2f", u.GetRatio()) }),
		column(prefix+"NEXT", func(u *volleyv1.ShareUse) string {
			if u.GetPosition() == 0 {
				return ""
			}
			return render.Count(uint64(u.GetPosition()))
		}),
	}
}

// usedText writes CPU-seconds or GPU-seconds in the largest unit that they fill.
func usedText(seconds float64) string {
	switch {
	case seconds < 59.5:
		return fmt.Sprintf("%.0fs", seconds)
	case seconds < 59.95*60:
		return fmt.Sprintf("%.1fm", seconds/60)
	}
	return fmt.Sprintf("%.1fh", seconds/3600)
}

func weightText(micro uint64) string { return render.Number(float64(micro) / state.DefaultWeight) }

func newShareSetCommand(a *app) *cobra.Command {
	var weight, factor string
	c := &cobra.Command{
		Use:   "set USER | @GROUP",
		Short: "Set the weight of a user or group",
		Long: `Set the weight of a user or group: twice the weight gets twice as much while others
wait. '*' and '@*' set the default, and '@lab*' the weight of each group whose name
begins with lab; quote them in a shell.`,
		Example: "  volley share set @vision --weight 2\n  volley share set '@guest*' --weight-factor 4",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			micro, err := parseWeight(weight, factor)
			if err != nil {
				return err
			}
			return withSettings(cmd.Context(), a, func(s *session) error {
				of := parseSubject(args[0])
				if err := putShare(cmd.Context(), a, s, &volleyv1.Share{Subject: of.Proto(), WeightMicro: micro}); err != nil {
					return err
				}
				warnOfUnknownSubjects(cmd.Context(), a, s, of)
				return nil
			})
		},
	}
	c.Flags().Var((*nonEmptyString)(&weight), "weight", "a `number` from 0.001 to 10000; a higher one gets more")
	c.Flags().Var((*nonEmptyString)(&factor), "weight-factor", "AWS Batch's weightFactor, the `number` 1 / weight; a lower one gets more")
	c.ValidArgsFunction = remoteCompleter(a, 1, offerSubjects)
	return c
}

// parseWeight reads --weight or --weight-factor, and returns the weight in millionths.
func parseWeight(weight, factor string) (uint64, error) {
	if (weight == "") == (factor == "") {
		return 0, usagef("share set wants either --weight or --weight-factor")
	}
	n, err := strconv.ParseFloat(weight+factor, 64)
	if err != nil {
		n = math.NaN()
	}
	if factor != "" {
		micro, err := awspolicy.Weight(n)
		if err != nil {
			return 0, usagef("--weight-factor %q: %w", factor, err)
		}
		return micro, nil
	}
	if n = math.Round(n * state.DefaultWeight); !(n >= state.MinWeight && n <= state.MaxWeight) {
		return 0, usagef("--weight %q: want 0.001 to 10000; to keep tasks from starting, see `volley quota set --tasks 0`", weight)
	}
	return uint64(n), nil
}

func putShare(ctx context.Context, a *app, s *session, share *volleyv1.Share) error {
	if _, err := s.PutShare(ctx, share); err != nil {
		return err
	}
	a.printf("weight of %s: %s\n", subjectText(subjectOf(share.GetSubject())), weightText(share.GetWeightMicro()))
	return nil
}

func newShareRmCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:     "rm USER... | @GROUP...",
		Short:   "Reset weights to the default",
		Long:    "Reset weights to the default. Past use stays.",
		Example: "  volley share rm ann @vision",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeEach(cmd.Context(), a, quotaSubjects(args, nil), func(s *session, of state.Subject) (string, error) {
				return "weight of " + subjectText(of) + " is reset to the default", s.DeleteShare(cmd.Context(), of.Proto())
			})
		},
	}
	c.ValidArgsFunction = remoteCompleter(a, 0, func(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
		r, err := s.Shares(ctx)
		var subjects []state.Subject
		for _, w := range r.GetWeights() {
			subjects = append(subjects, subjectOf(w.GetSubject()))
		}
		return subjectCompletions(subjects, args, prefix), err
	})
	return c
}

func newShareImportCommand(a *app) *cobra.Command {
	var name string
	c := &cobra.Command{
		Use:   "import POLICY.json",
		Short: "Take weights and decay from a scheduling policy of AWS Batch",
		Long: `Read a fair-share policy of AWS Batch: the output of describe-scheduling-policies, or
the input of create-scheduling-policy. - reads standard input.

Each share identifier becomes a group with the weight 1 / weightFactor. The half-life
becomes half of shareDecaySeconds, and computeReservation is taken over. Other weights
and settings stay. If the policy has a mistake, nothing is changed.`,
		Example: "  aws batch describe-scheduling-policies --arns \"$ARN\" | volley share import -",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			shares, imported, err := readAWSPolicy(a.in, args[0], name)
			if err != nil {
				return err
			}
			return withSettings(cmd.Context(), a, func(s *session) error {
				for _, share := range shares {
					if err := putShare(cmd.Context(), a, s, share); err != nil {
						return err
					}
				}
				p, err := s.PutSharePolicy(cmd.Context(), imported, "half_life_ms", "compute_reservation")
				if err == nil {
					a.printf("half-life: %s\ncompute reservation: %d\n", millisText(p.GetHalfLifeMs()), p.GetComputeReservation())
				}
				return err
			})
		},
	}
	c.Flags().Var((*nonEmptyString)(&name), "name", "the `name` of the policy, if the file has several")
	return c
}

// maxPolicyFile is in bytes. A hundred policies with 500 shares each have less.
const maxPolicyFile = 32 << 20

// readAWSPolicy converts the policy in a file, or in stdin if the path is "-".
func readAWSPolicy(stdin io.Reader, path, name string) ([]*volleyv1.Share, *volleyv1.SharePolicy, error) {
	in := stdin
	if path == "-" {
		path = "standard input"
	} else {
		f, err := os.Open(path)
		if err != nil {
			return nil, nil, err
		}
		defer f.Close()
		in = f
	}
	data, err := io.ReadAll(io.LimitReader(in, maxPolicyFile+1))
	if err != nil {
		return nil, nil, err
	}
	if len(data) > maxPolicyFile {
		return nil, nil, fmt.Errorf("%s: it has more than %s, which no scheduling policy has", path, render.Bytes(maxPolicyFile))
	}
	fairshare, err := awspolicy.Parse(data, name)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	shares, policy, err := fairshare.Convert()
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return shares, policy, nil
}
