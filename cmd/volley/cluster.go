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
	"github.com/volley-batch/volley/internal/aws/awspolicy"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/render"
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
	}
	return showCommand(a, c, "table, json or yaml",
		func(ctx context.Context, s *session, _ []string) (*volleyv1.SharePolicy, error) {
			return s.SharePolicy(ctx)
		},
		func(p *volleyv1.SharePolicy, _ render.Format) error { return printSharePolicy(a, p) })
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

func newClusterSetCommand(a *app) *cobra.Command {
	policy := &volleyv1.SharePolicy{}
	var fields []string // of policy, that flags have set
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
			case len(fields) == 0:
				return usagef("cluster set: nothing to set: give a flag such as --half-life")
			case cmd.Flags().Changed("half-life") && cmd.Flags().Changed("share-decay-seconds"):
				return usagef("--share-decay-seconds sets the half-life: give it or --half-life")
			}
			return withSettings(cmd.Context(), a, func(s *session) error {
				p, err := s.PutSharePolicy(cmd.Context(), policy, fields...)
				if err != nil {
					return err
				}
				warnOfUnknownPools(cmd.Context(), a, s, policy.GetReclaimPools())
				return printSharePolicy(a, p)
			})
		},
	}
	sets := func(field string, parse func(*volleyv1.SharePolicy, string) error) func(string) error {
		return func(text string) error {
			fields = append(fields, field)
			return parse(policy, text)
		}
	}
	f := c.Flags()
	f.Func("half-life", "past use counts half after this `duration`, 1m to 7d", sets("half_life_ms", parseHalfLife))
	f.Func("share-decay-seconds", "AWS Batch's name for twice the half-life, in `seconds`", sets("half_life_ms", parseShareDecay))
	f.BoolFunc("open", "everybody may read all of every job", sets("open", parseOpen))
	f.Func("compute-reservation", "keep (`N`/100)^(groups with work) of the CPUs for those without any; 0 to 99", sets("compute_reservation", parseComputeReservation))
	f.Func("reclaim", "in these `pools`, preempt for whoever has less than half an equal part; '*': all nodes; '': none", sets("reclaim_pools", parseReclaim))
	f.Func("lose", "preempt no task that would lose more than this `duration` of its work", sets("max_lost_ms", parseMaxLost))
	f.Func("min-run", "reclaim no task that has run for less than this `duration`", sets("min_run_ms", parseMinRun))
	f.Func("lost-budget", "lose at most this `percentage` of a pool's time in any hour to preemption", sets("lost_budget_milli", parseLostBudget))
	registerFlagCompleter(a, c, "reclaim", offerListedPools)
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

func parseHalfLife(p *volleyv1.SharePolicy, text string) error {
	ms, err := parseMillis(text, state.MinHalfLife*time.Millisecond, state.MaxHalfLife*time.Millisecond)
	p.HalfLifeMs = *cmp.Or(ms, new(int64))
	return err
}

func parseShareDecay(p *volleyv1.SharePolicy, text string) error {
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return errors.New("want a whole number of seconds")
	}
	p.HalfLifeMs, err = awspolicy.HalfLife(seconds)
	return err
}

func parseOpen(p *volleyv1.SharePolicy, text string) (err error) {
	if p.Open, err = strconv.ParseBool(text); err != nil {
		return errors.New("want true or false")
	}
	return nil
}

func parseComputeReservation(p *volleyv1.SharePolicy, text string) error {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n > 99 {
		return errors.New("want a whole number from 0 to 99")
	}
	p.ComputeReservation = uint32(n)
	return nil
}

func parseReclaim(p *volleyv1.SharePolicy, text string) error {
	if strings.HasPrefix(text, "-") {
		return errors.New("want names of pools, '*' for all nodes, or '' for none")
	}
	p.ReclaimPools = strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
	return nil
}

func parseMaxLost(p *volleyv1.SharePolicy, text string) (err error) {
	p.MaxLostMs, err = parseMillis(text, 0, maxPreemptionTime)
	return err
}

func parseMinRun(p *volleyv1.SharePolicy, text string) (err error) {
	p.MinRunMs, err = parseMillis(text, 0, maxPreemptionTime)
	return err
}

func parseLostBudget(p *volleyv1.SharePolicy, text string) error {
	if text == "default" {
		p.LostBudgetMilli = nil
		return nil
	}
	// Without the sign, 0.5 could mean a half.
	digits, isPercent := strings.CutSuffix(text, "%")
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || !isPercent && n != 0 || !(n >= 0 && n <= 100) || math.Round(n*10)/10 != n {
		return errors.New("want 0% to 100% in steps of 0.1%, or default")
	}
	p.LostBudgetMilli = new(uint32(math.Round(n * 10)))
	return nil
}
