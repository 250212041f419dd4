// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/internal/cluster/spotpolicy"
	"github.com/volley-batch/volley/internal/text/render"
)

const maxSimulatedStarts = 100_000

type simulatedPolicy struct {
	name     string
	simulate func() (spotpolicy.Outcome, error)
}

// listSimulatedPolicies returns what a user can set, as variants of the scaler's policy.
func listSimulatedPolicies(ctx context.Context, s spotpolicy.Scenario, waitPercent uint32) []simulatedPolicy {
	// The last offer is the one on demand.
	onlySpot := func(work spotpolicy.Work, offers []spotpolicy.Offer) int {
		return spotpolicy.Choose(work, offers[:len(offers)-1])
	}
	onlyOnDemand := func(_ spotpolicy.Work, offers []spotpolicy.Offer) int { return len(offers) - 1 }
	return []simulatedPolicy{
		{"with deadline", func() (spotpolicy.Outcome, error) { return s.Simulate(ctx, spotpolicy.Choose) }},
		{"without deadline", func() (spotpolicy.Outcome, error) { return s.SimulateWithoutDeadline(ctx, waitPercent) }},
		{"--market spot", func() (spotpolicy.Outcome, error) { return s.Simulate(ctx, onlySpot) }},
		{"--market on-demand", func() (spotpolicy.Outcome, error) { return s.Simulate(ctx, onlyOnDemand) }},
		{"--spot-wait 0%", func() (spotpolicy.Outcome, error) { return s.SimulateWithoutDeadline(ctx, 0) }},
	}
}

func newPoolSimulateCommand(a *app) *cobra.Command {
	var scenario spotpolicy.Scenario
	var zones []string
	var spotWait string
	c := &cobra.Command{
		Use:   "simulate [TRACE...]",
		Short: "Estimate what a task costs on Spot machines",
		Long: `Replay when zones had Spot machines, and show what a task with checkpoints costs with and
without a deadline, and in each market. Nothing is started. COST is a part of the price on
demand; a task that has a deadline and misses it is counted until then.

The task without a deadline waits for Spot for --spot-wait, as with a plain --on ec2. The
last row is for one that never waits, as in other pools. Both are counted to their end.

A TRACE is a JSON file for one zone, or a folder of them, as in the open traces at
github.com/skypilot-org/spot-traces. Without one, nine made-up zones are used, in the
regions scarce, mixed and ample.`,
		Example: "  volley pool simulate --work 48h --deadline 60h --zones scarce\n" +
			"  volley pool simulate spot-traces/availability/1-node/aws-02-15-2023 --zones us-west-2",
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, paths []string) (err error) {
			if scenario.Starts > maxSimulatedStarts {
				return usagef("--starts %d: want at most %d", scenario.Starts, maxSimulatedStarts)
			}
			waitPercent, err := pools.ParseSpotWait(spotWait)
			if err != nil {
				return usagef("--spot-wait %s: %w", spotWait, err)
			}
			scenario.Deadline = cmp.Or(scenario.Deadline, scenario.Work+max(scenario.Work/4, scenario.Changeover))
			if scenario.Traces, err = loadTraces(paths, zones); err == nil {
				err = scenario.Check()
			}
			if err != nil {
				return usagef("%w", err)
			}
			if len(paths) == 0 {
				fmt.Fprintln(a.err, "these zones are made up: give a TRACE for real ones")
			}
			return printSimulation(cmd.Context(), a, scenario, waitPercent)
		},
	}
	f := c.Flags()
	durationFlag(f, &scenario.Work, "work", 48*time.Hour, "running time that the task needs")
	durationFlag(f, &scenario.Deadline, "deadline", 0, "time in which it must end (default: a quarter more than --work)")
	durationFlag(f, &scenario.Changeover, "changeover", 6*time.Minute, "time to boot a machine and restore the checkpoint")
	f.Float64Var(&scenario.SpotPrice, "spot-price", 0.3, "price of Spot, as a `part` of that on demand")
	f.StringVar(&spotWait, "spot-wait", fmt.Sprint(spotpolicy.DefaultWaitPercent, "%"), "`percentage` of --work that a task without a deadline may wait for Spot")
	f.IntVar(&scenario.Starts, "starts", 200, "`number` of times at which the task is started")
	f.StringSliceVar(&zones, "zones", nil, "use only the traces whose names begin with one of this `list`")
	a.outputFlag(c, "table", "table, json or yaml")
	return c
}

func loadTraces(paths, zones []string) ([]spotpolicy.Trace, error) {
	var traces []spotpolicy.Trace
	if len(paths) == 0 {
		traces = spotpolicy.GenerateTraces(1)
	}
	for _, path := range paths {
		more, err := readTraces(path)
		if err != nil {
			return nil, err
		}
		traces = append(traces, more...)
	}
	isIn := func(trace spotpolicy.Trace, zone string) bool {
		return strings.HasPrefix(strings.ToLower(filepath.Base(trace.Name)), strings.ToLower(strings.TrimSpace(zone)))
	}
	for _, zone := range zones {
		if !slices.ContainsFunc(traces, func(trace spotpolicy.Trace) bool { return isIn(trace, zone) }) {
			return nil, fmt.Errorf("--zones: no trace's name begins with %q; the first is %s", zone, filepath.Base(traces[0].Name))
		}
	}
	return slices.DeleteFunc(traces, func(trace spotpolicy.Trace) bool {
		return len(zones) > 0 && !slices.ContainsFunc(zones, func(zone string) bool { return isIn(trace, zone) })
	}), nil
}

// readTraces reads a file, or the JSON files of a folder.
func readTraces(path string) ([]spotpolicy.Trace, error) {
	files := []string{path}
	if entries, err := os.ReadDir(path); err == nil {
		files = nil
		for _, entry := range entries {
			if name := entry.Name(); strings.EqualFold(filepath.Ext(name), ".json") && name[0] != '.' {
				files = append(files, filepath.Join(path, name))
			}
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s has no .json file: name the folder of one recording", path)
	}
	traces := make([]spotpolicy.Trace, len(files))
	for i, name := range files {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		traces[i], err = spotpolicy.ParseTrace(name, file)
		_ = file.Close()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return traces, nil
}

func printSimulation(ctx context.Context, a *app, scenario spotpolicy.Scenario, waitPercent uint32) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	floor, err := scenario.Floor(ctx)
	if err != nil {
		return err
	}
	table := render.Table{Header: []string{"POLICY", "COST", "MISSED", "MEAN TIME", "LAUNCHES"}, Style: a.outStyle()}
	var policies []any
	for _, policy := range listSimulatedPolicies(ctx, scenario, waitPercent) {
		outcome, err := policy.simulate()
		if err != nil {
			return err
		}
		table.Add(policy.name, fmt.Sprintf("%.3f", outcome.Cost), strconv.Itoa(outcome.Missed), render.Duration(outcome.Duration), fmt.Sprintf("%.1f", outcome.Launches))
		policies = append(policies, render.Object{
			{Name: "policy", Value: policy.name},
			{Name: "cost", Value: outcome.Cost},
			{Name: "missed", Value: outcome.Missed},
			{Name: "durationMs", Value: outcome.Duration.Milliseconds()},
			{Name: "launches", Value: outcome.Launches},
		})
	}
	if format == render.FormatJSON || format == render.FormatYAML {
		return render.One(a.out, format, render.Object{{Name: "starts", Value: scenario.Starts}, {Name: "floor", Value: floor}, {Name: "policies", Value: policies}})
	}
	if err := table.Write(a.out); err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.out, "\n%s in %s. Knowing the future, ending within %s would cost at least %.3f.\n",
		render.Plural(scenario.Starts, "start"), render.Plural(len(scenario.Traces), "zone"), render.Duration(scenario.Deadline), floor)
	return err
}
