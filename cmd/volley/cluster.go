// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/awspolicy"
	"github.com/volley-batch/volley/internal/jobfile"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newClusterCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:     "cluster COMMAND",
		Short:   "Show and change how the cluster is shared",
		Long:    "Show and change the settings of sharing that apply to everybody.",
		Example: "  volley cluster show\n  volley cluster set --half-life 8h --reclaim gpu",
	}, newClusterShowCommand(a), newClusterSetCommand(a))
}

func newClusterShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "show",
		Short: "Show the settings of sharing",
		Long:  "Show the settings of sharing. JSON and YAML leave out times that have their default.",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			format, err := a.format()
			if err != nil {
				return err
			}
			return a.withSession(cmd.Context(), func(s *session) error {
				p, err := s.SharePolicy(cmd.Context())
				switch {
				case err != nil:
					return err
				case format == render.FormatJSON, format == render.FormatYAML:
					return render.One(a.out, format, render.Message(p))
				}
				return printSharePolicy(a, p)
			})
		},
	}
	a.outputFlag(c, "table", "table, json or yaml")
	return c
}

// printSharePolicy prints each setting under the name of its flag.
func printSharePolicy(a *app, p *volleyv1.SharePolicy) error {
	millis := func(ms *int64, fallback time.Duration) string {
		if ms == nil {
			return millisText(fallback.Milliseconds())
		}
		return millisText(*ms)
	}
	budget := uint32(scheduler.DefaultLostBudgetMilli)
	if p.LostBudgetMilli != nil {
		budget = p.GetLostBudgetMilli()
	}
	return printFields(a, [][2]string{
		{"half-life", millisText(cmp.Or(p.GetHalfLifeMs(), state.DefaultHalfLife))},
		{"open", yesOrNo(p.GetOpen())},
		{"compute-reservation", fmt.Sprint(p.GetComputeReservation())},
		{"reclaim", cmp.Or(strings.Join(p.GetReclaimPools(), ","), "nowhere")},
		{"lose", millis(p.MaxLostMs, scheduler.DefaultMaxLost)},
		{"min-run", millis(p.MinRunMs, scheduler.DefaultMinRun)},
		{"lost-budget", render.Number(float64(budget)/10) + "%"},
	})
}

// millisText writes a setting without its zero parts: 2h, 10m, 1h30m.
func millisText(ms int64) string {
	text := cmp.Or(durationText(time.Duration(ms)*time.Millisecond), "0")
	return strings.NewReplacer("m00s", "m", "h00m", "h").Replace(text)
}

// policyEdit changes one field of a policy.
type policyEdit = func(*volleyv1.SharePolicy)

// changeSharePolicy edits the cluster's policy, and returns the new one.
func changeSharePolicy(ctx context.Context, s *session, edits ...policyEdit) (*volleyv1.SharePolicy, error) {
	p, err := s.SharePolicy(ctx)
	if err != nil {
		return nil, err
	}
	for _, edit := range edits {
		edit(p)
	}
	return s.PutSharePolicy(ctx, p)
}

func newClusterSetCommand(a *app) *cobra.Command {
	var edits []policyEdit
	c := &cobra.Command{
		Use:   "set",
		Short: "Change the settings of sharing",
		Long: `Change the settings of sharing, and show them. Those that are not given stay as they
are. The value default resets a time or a percentage.

--lose, --min-run and --lost-budget bound preemption, for higher tiers and for --reclaim.`,
		Example: "  volley cluster set --half-life 8h\n  volley cluster set --reclaim gpu --lose 5m\n  volley cluster set --reclaim '' --open=false",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case len(edits) == 0:
				return usagef("cluster set: nothing to set: give a flag such as --half-life")
			case cmd.Flags().Changed("half-life") && cmd.Flags().Changed("share-decay-seconds"):
				return usagef("--share-decay-seconds sets the half-life: give it or --half-life")
			}
			return withSettings(cmd.Context(), a, func(s *session) error {
				p, err := changeSharePolicy(cmd.Context(), s, edits...)
				if err != nil {
					return err
				}
				return printSharePolicy(a, p)
			})
		},
	}
	collect := func(parse func(string) (policyEdit, error)) func(string) error {
		return func(text string) error {
			edit, err := parse(text)
			edits = append(edits, edit)
			return err
		}
	}
	f := c.Flags()
	f.Func("half-life", "past use counts half after this `duration`, 1m to 7d", collect(parseHalfLife))
	f.Func("share-decay-seconds", "AWS Batch's name for twice the half-life, in `seconds`", collect(parseShareDecay))
	f.BoolFunc("open", "everybody may read all of every job", collect(parseOpen))
	f.Func("compute-reservation", "keep (`N`/100)^(groups with work) of the CPUs for those without any; 0 to 99", collect(parseComputeReservation))
	f.Func("reclaim", "in these `pools`, preempt for whoever has less than half an equal part; '*': all nodes; '': none", collect(parseReclaim))
	f.Func("lose", "preempt no task that would lose more than this `duration` of its work", collect(func(text string) (policyEdit, error) {
		ms, err := parseMillis(text, 0, maxPreemptionTime)
		return func(p *volleyv1.SharePolicy) { p.MaxLostMs = ms }, err
	}))
	f.Func("min-run", "reclaim no task that has run for less than this `duration`", collect(func(text string) (policyEdit, error) {
		ms, err := parseMillis(text, 0, maxPreemptionTime)
		return func(p *volleyv1.SharePolicy) { p.MinRunMs = ms }, err
	}))
	f.Func("lost-budget", "lose at most this `percentage` of a pool's time in any hour to preemption", collect(parseLostBudget))
	registerFlagCompleter(a, c, "reclaim", offerPools)
	return c
}

const maxPreemptionTime = 366 * 24 * time.Hour

// parseMillis reads a duration within bounds. It returns nil for "default".
func parseMillis(text string, least, most time.Duration) (ms *int64, err error) {
	if text != "default" {
		var d time.Duration
		if d, err = jobfile.ParseDuration(text); err == nil && (d < least || d > most) {
			err = fmt.Errorf("want %s to %s, or default", millisText(least.Milliseconds()), millisText(most.Milliseconds()))
		}
		ms = new(d.Milliseconds())
	}
	return ms, err
}

func parseHalfLife(text string) (policyEdit, error) {
	ms, err := parseMillis(text, state.MinHalfLife*time.Millisecond, state.MaxHalfLife*time.Millisecond)
	return func(p *volleyv1.SharePolicy) { p.HalfLifeMs = *cmp.Or(ms, new(int64)) }, err
}

func parseShareDecay(text string) (policyEdit, error) {
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return nil, errors.New("want a whole number of seconds")
	}
	ms, err := awspolicy.HalfLife(seconds)
	return func(p *volleyv1.SharePolicy) { p.HalfLifeMs = ms }, err
}

func parseOpen(text string) (policyEdit, error) {
	open, err := strconv.ParseBool(text)
	if err != nil {
		return nil, errors.New("want true or false")
	}
	return func(p *volleyv1.SharePolicy) { p.Open = open }, nil
}

func parseComputeReservation(text string) (policyEdit, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n > 99 {
		return nil, errors.New("want a whole number from 0 to 99")
	}
	return func(p *volleyv1.SharePolicy) { p.ComputeReservation = uint32(n) }, nil
}

func parseReclaim(text string) (policyEdit, error) {
	if strings.HasPrefix(text, "-") {
		return nil, errors.New("want names of pools, '*' for all nodes, or '' for none")
	}
	return func(p *volleyv1.SharePolicy) {
		p.ReclaimPools = strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
	}, nil
}

func parseLostBudget(text string) (policyEdit, error) {
	var milli *uint32
	if text != "default" {
		// Without the sign, 0.5 could mean a half.
		digits, isPercent := strings.CutSuffix(text, "%")
		n, err := strconv.ParseFloat(digits, 64)
		if err != nil || !isPercent && n != 0 || !(n >= 0 && n <= 100) || math.Round(n*10)/10 != n {
			return nil, errors.New("want 0% to 100% in steps of 0.1%, or default")
		}
		milli = new(uint32(math.Round(n * 10)))
	}
	return func(p *volleyv1.SharePolicy) { p.LostBudgetMilli = milli }, nil
}
