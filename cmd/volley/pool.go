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

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newPoolCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "pool COMMAND",
		Short: "List pools of nodes and change their settings",
		Long: `A pool is a set of nodes, with limits on what runs in it. A queue names the pools
for its tasks, and a job file may name one under placement. Other tasks run in the
built-in pool volley, which has all nodes. A node may belong to several pools.`,
		Example: "  volley pool set steady --nodes 'rack1-*' --cpus 64\n  volley queue set night --pools steady,spot\n  volley pool ls",
	}, newPoolLsCommand(a), newPoolShowCommand(a), newPoolSetCommand(a), newPoolRmCommand(a))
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
			{Name: "STATE", Cell: func(p pool) string { return enabledText(p.GetPool().GetDisabled()) }},
			{Name: "NODES", Right: true, Cell: func(p pool) string { return strconv.FormatUint(p.GetNodes(), 10) }},
			{Name: "CPUS", Right: true, Cell: func(p pool) string { return poolUseText(p.GetUsedCpuMilli(), p.GetCpuMilli()) }},
			{Name: "GPUS", Right: true, Cell: func(p pool) string { return poolUseText(p.GetUsedGpuMilli(), p.GetGpuMilli()) }},
			{Name: "LIMITS", Cell: func(p pool) string { return poolLimitsText(p.GetPool()) }},
			{Name: "QUEUES", Cell: func(p pool) string { return strings.Join(p.GetQueues(), ",") }},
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
		Long:    "Show the settings of a pool, its nodes, and what its tasks hold.",
		Example: "  volley pool show steady",
		Args:    cobra.ExactArgs(1),
	}
	c.ValidArgsFunction = remoteCompleter(a, 1, offerListedPools)
	return showCommand(a, c, "table, json, yaml or name",
		func(ctx context.Context, s *session, args []string) (*volleyv1.PoolInfo, error) {
			return findPool(ctx, s, args[0])
		},
		func(p *volleyv1.PoolInfo, format render.Format) error { return printPool(a, p, format) })
}

func findPool(ctx context.Context, s *session, name string) (*volleyv1.PoolInfo, error) {
	pools, err := s.Pools(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(pools, func(p *volleyv1.PoolInfo) bool { return p.GetPool().GetName() == name }); i >= 0 {
		return pools[i], nil
	}
	return nil, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("there is no pool %q: `volley pool ls` lists them", name)}
}

func printPool(a *app, info *volleyv1.PoolInfo, format render.Format) error {
	p := info.GetPool()
	if format == render.FormatName {
		_, err := fmt.Fprintln(a.out, p.GetName())
		return err
	}
	return printFields(a, appendTagsField([][2]string{
		{"pool", p.GetName()},
		{"state", enabledText(p.GetDisabled())},
		{"members", poolMembersText(p)},
		{"connected nodes", strconv.FormatUint(info.GetNodes(), 10)},
		{"CPUs in use", poolUseText(info.GetUsedCpuMilli(), info.GetCpuMilli())},
		{"GPUs in use", poolUseText(info.GetUsedGpuMilli(), info.GetGpuMilli())},
		{"limits", poolLimitsText(p)},
		{"queues", cmp.Or(strings.Join(info.GetQueues(), ","), "none")},
	}, p.GetTags()))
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
	c := &cobra.Command{
		Use:   "set NAME",
		Short: "Create a pool or change its settings",
		Long: `Create a pool or change its settings. Those that are not given stay as they are.
Changes apply at once, and stop no task that runs.

A pool has the workers that were started with --pool NAME. With --nodes or --label it
also has the nodes that have one of those names and all of those labels. Each replaces
the old list; '' clears it. --cpus and --gpus count the tasks that were started in this
pool, not those of other pools on the same nodes.`,
		Example: "  volley pool set steady --nodes 'rack1-*' --cpus 64\n  volley pool set fast --label disk=nvme\n  volley pool set spot --disable",
		Args:    cobra.ExactArgs(1),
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
			if len(fields) == 0 {
				return usagef("pool set %s: nothing to set: give --nodes, --label, --cpus, --gpus, --enable or --disable", args[0])
			}
			p.Name, p.Disabled = args[0], onOff.disable
			p.NodeLabels, err = parseLabels(slices.DeleteFunc(labels, func(l string) bool { return l == "" }))
			if err := cmp.Or(err, onOff.check()); err != nil {
				return err
			}
			return withSettings(cmd.Context(), a, func(s *session) error { return setPool(cmd.Context(), a, s, &p, fields) })
		},
	}
	c.Flags().StringSliceVar(&p.Nodes, "nodes", nil, "names of its nodes, as a `list`; a final * matches any suffix")
	c.Flags().StringArrayVarP(&labels, "label", "l", nil, "a label that its nodes have, `key=value` (repeatable)")
	c.Flags().Var(poolLimitFlag{&p.MaxCpuMilli}, "cpus", "the most CPUs that its tasks hold together, or unlimited")
	c.Flags().Var(poolLimitFlag{&p.MaxGpuMilli}, "gpus", "the most GPUs that its tasks hold together, or unlimited")
	onOff.register(c, "let tasks start in it again", "start no more tasks in it")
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
	warnOfEmptyPools(ctx, a, s, p.GetName())
	return nil
}

// warnOfEmptyPools notes the pools that have no node although the cluster has some: a name may be mistyped.
func warnOfEmptyPools(ctx context.Context, a *app, s *session, names ...string) {
	pools, err := s.Pools(ctx)
	if err != nil || !slices.ContainsFunc(pools, func(p *volleyv1.PoolInfo) bool { return p.GetNodes() > 0 }) {
		return
	}
	for _, p := range pools {
		if name := p.GetPool().GetName(); p.GetNodes() == 0 && slices.Contains(names, name) {
			fmt.Fprintf(a.err, "volley: pool %s has no connected node; `volley nodes` lists the nodes\n", name)
		}
	}
}

func newPoolRmCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "rm NAME...",
		Short: "Remove the settings of a pool",
		Long: `Remove the settings of pools that no queue names. Tasks that run go on, and workers
that were started with the name of the pool stay in it.`,
		Example: "  volley pool rm steady",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeEach(cmd.Context(), a, args, func(s *session, name string) (string, error) {
				return "the settings of pool " + name + " are removed", s.DeletePool(cmd.Context(), name)
			})
		},
	}
	c.ValidArgsFunction = remoteCompleter(a, 0, offerListedPools)
	return c
}

// offerListedPools offers the pools of `volley pool ls`.
func offerListedPools(ctx context.Context, s *session, args []string, prefix string) (list []cobra.Completion, err error) {
	pools, err := s.Pools(ctx)
	for _, p := range pools {
		if name := p.GetPool().GetName(); strings.HasPrefix(name, prefix) && !slices.Contains(args, name) {
			list = append(list, cobra.CompletionWithDesc(name, render.Plural(p.GetNodes(), "node")))
		}
	}
	return list, err
}
