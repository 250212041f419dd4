// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newPoolCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "pool COMMAND",
		Short: "Manage pools of nodes, and the machines that they start",
		Long: `A pool is a set of nodes, with limits on what runs in it. A queue names the pools
for its tasks, and a job file may name one under placement. Other tasks run in the
built-in pool volley, which has all nodes. A node may belong to several pools.
A pool from "volley pool create" starts and ends its own machines.`,
		Example: "  volley pool set steady --nodes 'rack1-*' --cpus 64\n  volley queue set night --pools steady,spot\n  volley pool ls",
	}, newPoolCreateCommand(a), newPoolLsCommand(a), newPoolShowCommand(a), newPoolSetCommand(a), newPoolResumeCommand(a), newPoolRmCommand(a), newPoolSimulateCommand(a))
}

func newPoolLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List pools and what is in use in them",
		Long:  "List the built-in pool, and those that have settings, nodes or queues.",
		Args:  cobra.NoArgs,
	}
	return listCommand(a, c, "pools", poolListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.PoolInfo, error) {
		return s.Pools(ctx)
	})
}

func poolListing(time.Time) render.Listing[*volleyv1.PoolInfo] {
	type pool = *volleyv1.PoolInfo
	return render.Listing[pool]{
		Name: func(p pool) string { return p.GetPool().GetName() },
		Columns: []render.Column[pool]{
			{Name: "POOL", Cell: func(p pool) string { return p.GetPool().GetName() }},
			{Name: "STATE", Cell: poolStateText},
			{Name: "NODES", Right: true, Cell: func(p pool) string { return strconv.FormatUint(p.GetNodes(), 10) }},
			{Name: "CPUS", Right: true, Cell: func(p pool) string { return poolUseText(p.GetUsedCpuMilli(), p.GetCpuMilli()) }},
			{Name: "GPUS", Right: true, Cell: func(p pool) string { return poolUseText(p.GetUsedGpuMilli(), p.GetGpuMilli()) }},
			{Name: "LIMITS", Cell: func(p pool) string { return poolLimitsText(p.GetPool()) }},
			{Name: "QUEUES", Cell: func(p pool) string { return strings.Join(p.GetQueues(), ",") }},
			{Name: "MACHINES", Cell: poolMachinesText},
			{Name: "MEMBERS", Wide: true, Cell: func(p pool) string { return poolMembersText(p.GetPool()) }},
		},
	}
}

func enabledText(disabled bool) string {
	if disabled {
		return "disabled"
	}
	return "enabled"
}

// poolUseText formats thousandths of CPUs or GPUs: "0.5 of 8".
func poolUseText(used, all uint64) string {
	return state.QuotaCPUs.Number(used) + " of " + state.QuotaCPUs.Number(all)
}

func poolLimitsText(p *volleyv1.Pool) string {
	var limits []string
	if p.MaxCpuMilli != nil {
		limits = append(limits, state.QuotaCPUs.Amount(p.GetMaxCpuMilli()))
	}
	if p.MaxGpuMilli != nil {
		limits = append(limits, state.QuotaGPUs.Amount(p.GetMaxGpuMilli()))
	}
	return cmp.Or(strings.Join(limits, ", "), "none")
}

// poolMembersText says which nodes belong to a pool.
func poolMembersText(p *volleyv1.Pool) string {
	started := "workers started with --pool " + p.GetName()
	if p.GetProvider() != nil {
		started = "the machines that it starts"
	}
	if len(p.GetNodes())+len(p.GetNodeLabels()) == 0 {
		return started
	}
	text := "nodes " + strings.Join(p.GetNodes(), ",")
	if len(p.GetNodes()) == 0 || slices.Contains(p.GetNodes(), "*") {
		if text = "all nodes"; len(p.GetNodeLabels()) == 0 {
			return text
		}
	}
	for _, l := range p.GetNodeLabels() {
		text += " with label " + l.GetKey() + "=" + l.GetValue()
	}
	return render.Clean(text) + ", and " + started
}

func newPoolShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:     "show NAME",
		Short:   "Show a pool",
		Long:    "Show the settings of a pool, its nodes, and what its tasks hold.\nFor one that starts machines: its launches, their cost, and why it is paused.",
		Example: "  volley pool show steady",
		Args:    cobra.ExactArgs(1),
	}
	c.ValidArgsFunction = remoteCompleter(a, 1, offerListedPools)
	a.outputFlag(c, "table", "table, json, yaml or name")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		format, err := a.format()
		if err != nil {
			return err
		}
		return a.withSession(cmd.Context(), func(s *session) error { return showPool(cmd.Context(), a, s, args[0], format) })
	}
	return c
}

func showPool(ctx context.Context, a *app, s *session, name string, format render.Format) error {
	info, err := pools.Find(ctx, s.Client, name)
	var launches []*volleyv1.Launch
	if info.GetPool().GetProvider() != nil {
		launches, err = s.Launches(ctx, name)
	}
	switch {
	case err != nil:
		return err
	case format == render.FormatName:
		_, err := fmt.Fprintln(a.out, name)
		return err
	case format == render.FormatJSON, format == render.FormatYAML:
		return render.One(a.out, format, append(render.Message(info), render.Message(&volleyv1.ListLaunchesResponse{Launches: launches})...))
	}
	return errors.Join(printPool(a, info), printProvider(a, info, launches))
}

func printPool(a *app, info *volleyv1.PoolInfo) error {
	p := info.GetPool()
	return printFields(a, appendTagsField(append([][2]string{
		{"pool", p.GetName()},
		{"state", poolStateText(info)},
		{"members", poolMembersText(p)},
		{"connected nodes", strconv.FormatUint(info.GetNodes(), 10)},
		{"CPUs in use", poolUseText(info.GetUsedCpuMilli(), info.GetCpuMilli())},
		{"GPUs in use", poolUseText(info.GetUsedGpuMilli(), info.GetGpuMilli())},
		{"limits", poolLimitsText(p)},
		{"queues", cmp.Or(strings.Join(info.GetQueues(), ","), "none")},
	}, providerFields(info)...), p.GetTags()))
}

// appendTagsField adds a row for printFields if there are tags.
func appendTagsField(rows [][2]string, tags []*volleyv1.Tag) [][2]string {
	if len(tags) == 0 {
		return rows
	}
	var pairs []string
	for _, t := range tags {
		pairs = append(pairs, t.GetKey()+"="+t.GetValue())
	}
	return append(rows, [2]string{"tags", render.Clean(strings.Join(pairs, ", "))})
}

// poolLimitFlag is the value of --cpus or --gpus of `volley pool set`, in thousandths; nil: no limit.
type poolLimitFlag struct{ most **uint64 }

func (poolLimitFlag) String() string { return "" }

func (poolLimitFlag) Type() string { return "number" }

func (f poolLimitFlag) Set(text string) error {
	bound := boundFlag{resource: state.QuotaCPUs}
	if bound.Set(text) != nil || bound.most == nil {
		return errors.New("want a number from 0 to 10^12 with at most three decimals, or unlimited")
	}
	if *f.most = bound.most; *bound.most == state.Unlimited {
		*f.most = nil
	}
	return nil
}

// enableFlags are --enable and --disable of a pool or queue.
type enableFlags struct{ enable, disable bool }

func (f *enableFlags) register(c *cobra.Command, enable, disable string) {
	c.Flags().BoolVar(&f.enable, "enable", false, enable)
	c.Flags().BoolVar(&f.disable, "disable", false, disable)
}

// check refuses both together.
func (f *enableFlags) check() error {
	if f.enable && f.disable {
		return usagef("--enable and --disable: give one of them")
	}
	return nil
}

func (f *enableFlags) given() bool { return f.enable || f.disable }

func newPoolSetCommand(a *app) *cobra.Command {
	var p volleyv1.Pool
	var labels []string
	var onOff enableFlags
	var machines *pools.Flags
	c := &cobra.Command{
		Use:   "set NAME [-- OPTION...]",
		Short: "Create a pool or change its settings",
		Long: `Create a pool or change its settings. Those that are not given stay as they are.
Changes apply at once, and stop no task that runs.

A pool has the workers that were started with --pool NAME. With --nodes or --label it
also has the nodes that have one of those names and all of those labels. Each replaces
the old list; '' clears it. --cpus and --gpus count the tasks that were started in this
pool, not those of other pools on the same nodes.

The flags of "volley pool create" change a pool that starts machines. Unless only its
bounds change, a launch is tried first, and the old machines end after their tasks.
'' restores a default; for --max, --idle and --budget, write "default".`,
		Example: "  volley pool set steady --nodes 'rack1-*' --cpus 64\n  volley pool set fast --label disk=nvme\n  volley pool set spot --disable\n  volley pool set hpc --max 8",
		Args:    func(cmd *cobra.Command, _ []string) error { return cobra.ExactArgs(1)(cmd, machines.Args()) },
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var fields []string
			for _, setting := range [][2]string{{"cpus", "max_cpu_milli"}, {"gpus", "max_gpu_milli"}, {"nodes", "nodes"}, {"label", "node_labels"}} {
				if cmd.Flags().Changed(setting[0]) {
					fields = append(fields, setting[1])
				}
			}
			if onOff.given() {
				fields = append(fields, "disabled")
			}
			if len(fields) == 0 && !machines.Given() {
				return usagef("pool set %s: nothing to set: give --nodes, --label, --cpus, --gpus, --enable or --disable", args[0])
			}
			p.Name, p.Disabled = args[0], onOff.disable
			p.NodeLabels, err = parseLabels(slices.DeleteFunc(labels, func(l string) bool { return l == "" }))
			if err := cmp.Or(err, onOff.check()); err != nil {
				return err
			}
			return withSettings(cmd.Context(), a, func(s *session) error {
				more, err := changeProvider(cmd.Context(), s, &p, machines)
				if err != nil {
					return err
				}
				return setPool(cmd.Context(), a, s, &p, append(fields, more...))
			})
		},
	}
	c.Flags().StringSliceVar(&p.Nodes, "nodes", nil, "names of its nodes, as a `list`; a final * matches any suffix")
	c.Flags().StringArrayVarP(&labels, "label", "l", nil, "a label that its nodes have, `key=value` (repeatable)")
	c.Flags().Var(poolLimitFlag{&p.MaxCpuMilli}, "cpus", "the most CPUs that its tasks hold together, or unlimited")
	c.Flags().Var(poolLimitFlag{&p.MaxGpuMilli}, "gpus", "the most GPUs that its tasks hold together, or unlimited")
	onOff.register(c, "let tasks start in it again", "start no more tasks in it")
	machines = pools.AddFlags(c.Flags())
	c.Flags().SortFlags = false
	c.ValidArgsFunction = remoteCompleter(a, 1, offerListedPools)
	return c
}

// setPool changes some settings of a pool, and prints all.
func setPool(ctx context.Context, a *app, s *session, p *volleyv1.Pool, fields []string) error {
	p, err := s.PutPool(ctx, p, fields...)
	if err != nil {
		return err
	}
	a.printf("pool %s: %s; limits: %s; %s\n", p.GetName(), enabledText(p.GetDisabled()), poolLimitsText(p), poolMembersText(p))
	if p.GetProvider() != nil {
		a.printf("%s\n", scalingText(p))
	}
	warnOfEmptyPools(ctx, a, s, p.GetName())
	return nil
}

// warnOfEmptyPools notes the pools that have no node although the cluster has some: a name may be mistyped.
func warnOfEmptyPools(ctx context.Context, a *app, s *session, names ...string) {
	list, err := s.Pools(ctx)
	if err != nil || !slices.ContainsFunc(list, func(p *volleyv1.PoolInfo) bool { return p.GetNodes() > 0 }) {
		return
	}
	for _, p := range list {
		if name := p.GetPool().GetName(); p.GetNodes() == 0 && p.GetPool().GetProvider() == nil && slices.Contains(names, name) {
			a.showWarnings(finding.NameNotKnown.NewWithRemedy(name, "pool "+name+" has no connected node", "`volley nodes` lists the nodes"))
		}
	}
}

func newPoolRmCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "rm NAME...",
		Short: "Remove the settings of a pool",
		Long: `Remove the settings of pools that no queue names. Tasks that run go on, and workers
that were started with the name of the pool stay in it. Machines that the pool has
started are ended, and their tasks wait again.`,
		Example: "  volley pool rm steady",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeEach(cmd.Context(), a, args, func(s *session, name string) (string, error) {
				if err := s.AwaitEndOfMachines(cmd.Context()); err != nil { // those of a killed run
					return "", err
				}
				return "the settings of pool " + name + " are removed", s.DeletePool(cmd.Context(), name)
			})
		},
	}
	c.ValidArgsFunction = remoteCompleter(a, 0, offerListedPools)
	return c
}

// offerListedPools offers the pools of `volley pool ls`.
func offerListedPools(ctx context.Context, s *session, args []string, prefix string) (list []cobra.Completion, err error) {
	all, err := s.Pools(ctx)
	for _, p := range all {
		if name := p.GetPool().GetName(); strings.HasPrefix(name, prefix) && !slices.Contains(args, name) {
			list = append(list, cobra.CompletionWithDesc(name, render.Plural(p.GetNodes(), "node")))
		}
	}
	return list, err
}
