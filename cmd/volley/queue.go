// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newQueueCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "queue COMMAND",
		Short: "List queues and change their settings",
		Long: `A job file names its queue. Queues need not be created: one without settings has the
defaults. Settings apply at once to all jobs of the queue, except that those for time,
memory and disk apply to new jobs.`,
		Example: "  volley queue ls\n  volley queue set notebooks --gpu-idle-reclaim 30m",
	}, newQueueLsCommand(a), newQueueShowCommand(a), newQueueSetCommand(a), newQueueRmCommand(a))
}

func newQueueLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List the queues that have settings or jobs",
		Long:  "List the queues that have settings, or jobs that have not ended.",
		Args:  cobra.NoArgs,
	}
	return listCommand(a, c, "queues", queueListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.QueueInfo, error) {
		return s.Queues(ctx)
	})
}

func queueListing(time.Time) render.Listing[*volleyv1.QueueInfo] {
	type queue = *volleyv1.QueueInfo
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	return render.Listing[queue]{
		Name: func(q queue) string { return q.GetQueue().GetName() },
		Columns: []render.Column[queue]{
			{Name: "QUEUE", Cell: func(q queue) string { return q.GetQueue().GetName() }},
			{Name: "JOBS", Right: true, Cell: func(q queue) string { return number(q.GetJobs()) }},
			{Name: "RUNNABLE", Right: true, Cell: func(q queue) string { return number(q.GetRunnable()) }},
			{Name: "RUNNING", Right: true, Cell: func(q queue) string { return number(q.GetRunning()) }},
			{Name: "CPU ON GPU NODES", Cell: func(q queue) string { return yesOrNo(q.GetQueue().GetCpuOnGpuNodes()) }},
			{Name: "IDLE GPUS BACK", Cell: func(q queue) string { return idleReclaimText(q.GetQueue()) }},
			{Name: "TIER", Cell: func(q queue) string { return tierText(q.GetQueue()) }},
			{Name: "USERS", Cell: func(q queue) string { return queueUsersText(q.GetQueue()) }},
			{Name: "STATE", Cell: func(q queue) string { return enabledText(q.GetQueue().GetDisabled()) }},
			{Name: "POOLS", Cell: func(q queue) string { return queuePoolsText(q.GetQueue()) }},
		},
	}
}

func yesOrNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

func tierText(q *volleyv1.Queue) string {
	if q.GetNoPreempt() {
		return fmt.Sprintf("%d, no preemption", q.GetTier())
	}
	return fmt.Sprint(q.GetTier())
}

func queueUsersText(q *volleyv1.Queue) string {
	return cmp.Or(strings.Join(q.GetUsers(), ","), "everybody")
}

func queuePoolsText(q *volleyv1.Queue) string { return cmp.Or(strings.Join(q.GetPools(), ","), "any") }

// printFields prints names and values in two columns.
func printFields(a *app, rows [][2]string) error {
	t := render.Table{Header: []string{"", ""}, Style: a.outStyle(), MaxWidth: a.width(a.out)}
	for _, row := range rows {
		t.Add(row[0], row[1])
	}
	var b strings.Builder
	if err := t.Write(&b); err != nil {
		return err
	}
	_, err := fmt.Fprint(a.out, strings.TrimLeft(b.String(), "\n"))
	return err
}

func idleReclaimText(q *volleyv1.Queue) string {
	if q.GetGpuIdleReclaimMs() == 0 {
		return "never"
	}
	return afterText(q.GetGpuIdleReclaimMs())
}

func afterText(ms int64) string {
	return "after " + strings.TrimSuffix(durationText(time.Duration(ms)*time.Millisecond), "00s")
}

func newQueueShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:     "show NAME",
		Short:   "Show a queue",
		Long:    "Show the settings and unfinished jobs of a queue.",
		Example: "  volley queue show notebooks",
		Args:    cobra.ExactArgs(1),
	}
	c.ValidArgsFunction = completeQueue(a, 1)
	return showCommand(a, c, "table, json, yaml or name",
		func(ctx context.Context, s *session, args []string) (*volleyv1.QueueInfo, error) {
			return findQueue(ctx, s, args[0])
		},
		func(q *volleyv1.QueueInfo, format render.Format) error { return printQueue(a, q, format) })
}

func printQueue(a *app, q *volleyv1.QueueInfo, format render.Format) error {
	if format == render.FormatName {
		_, err := fmt.Fprintln(a.out, q.GetQueue().GetName())
		return err
	}
	return printFields(a, appendTagsField(appendQueueLimitFields([][2]string{
		{"queue", q.GetQueue().GetName()},
		{"jobs", fmt.Sprintf("%d: %s runnable, %d running", q.GetJobs(), render.Plural(q.GetRunnable(), "task"), q.GetRunning())},
		{"tier", tierText(q.GetQueue())},
		{"users", queueUsersText(q.GetQueue())},
		{"CPU tasks on GPU nodes", yesOrNo(q.GetQueue().GetCpuOnGpuNodes())},
		{"idle GPUs taken back", idleReclaimText(q.GetQueue())},
		{"state", enabledText(q.GetQueue().GetDisabled())},
		{"pools", queuePoolsText(q.GetQueue())},
		{"blocked jobs cancelled", blockedTimeoutsText(q.GetQueue())},
	}, q.GetQueue()), q.GetQueue().GetTags()))
}

// findQueue returns a queue. One without settings or jobs has only its name.
func findQueue(ctx context.Context, s *session, name string) (*volleyv1.QueueInfo, error) {
	queues, err := s.Queues(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(queues, func(q *volleyv1.QueueInfo) bool { return q.GetQueue().GetName() == name }); i >= 0 {
		return queues[i], nil
	}
	return &volleyv1.QueueInfo{Queue: &volleyv1.Queue{Name: name}}, nil
}

// queueSetOptions are the flags of `volley queue set`.
type queueSetOptions struct {
	cpu, noPreempt              bool
	tier, priority              int32
	users, pools, cancelBlocked []string
	idle                        duration
	onOff                       enableFlags
}

func newQueueSetCommand(a *app) *cobra.Command {
	var o queueSetOptions
	c := &cobra.Command{
		Use:   "set NAME",
		Short: "Change the settings of a queue",
		Long: `Change the settings of a queue, for existing and future jobs. Settings that are not
given stay as they are.

--tier              jobs of a higher tier go before all jobs of lower tiers, and
                    preempt them unless --no-preempt is set.
--priority          as in AWS Batch: the same as --tier with --no-preempt.
--pools             its tasks run in the first of these pools that has room;
                    --pools '' lets them run on any node.
--disable           refuse new jobs and reruns. The jobs that it has still run.
--cancel-blocked    cancel jobs that could not have started for this long even in an
                    idle cluster, by cause: no-nodes, node-size, pool-limit or
                    pool-disabled. The list replaces the old one; '': never.
--users             only these users and @groups may submit to it. The list replaces
                    the old one; --users '' opens the queue to everybody.
--cpu-on-gpu-nodes  let tasks without GPUs run on GPU nodes. By default they do so
                    only if no other node could ever hold them.
                    --cpu-on-gpu-nodes=false switches it off.
--gpu-idle-reclaim  stop a task that has not used its GPUs for this long, and queue
                    it again without using up an attempt; the second time it fails.
                    0: never. volley why reports idle tasks either way.

The defaults and maxima for timeout, memory and disk hold for each task of new jobs.
A job without a value gets the default, or else the maximum. A job above a maximum is
refused.`,
		Example: "  volley queue set urgent --tier 10 --users ann,@ops\n  volley queue set notebooks --gpu-idle-reclaim 30m\n  volley queue set night --cpu-on-gpu-nodes\n" +
			"  volley queue set default --default-timeout 4h --max-timeout 2d --max-disk 200GiB\n" +
			"  volley queue set night --pools steady,spot --cancel-blocked node-size=10m",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runQueueSet(cmd.Context(), a, args[0], &o, cmd.Flags())
		},
	}
	c.Flags().Int32Var(&o.tier, "tier", 0, "a `number` from 0 up; a higher tier goes first")
	c.Flags().StringSliceVar(&o.users, "users", nil, "who may submit, as a `list` such as ann,@ops; '': everybody")
	c.Flags().BoolVar(&o.noPreempt, "no-preempt", false, "go before lower tiers, but do not preempt them")
	registerFlagCompleter(a, c, "users", offerSubjects)
	c.Flags().BoolVar(&o.cpu, "cpu-on-gpu-nodes", false, "let tasks without GPUs run on GPU nodes")
	c.Flags().Var(&o.idle, "gpu-idle-reclaim", "take GPUs back from tasks that have not used them for this long, as in 30m; 0: never")
	c.Flags().Int32Var(&o.priority, "priority", 0, "a `number` from 0 up; a higher priority goes first, and preempts nothing")
	c.Flags().StringSliceVar(&o.pools, "pools", nil, "where its tasks run, as a `list` in the order of preference; '': on any node")
	registerFlagCompleter(a, c, "pools", offerListedPools)
	c.Flags().StringSliceVar(&o.cancelBlocked, "cancel-blocked", nil, "when jobs that cannot start are cancelled, as a `list` such as node-size=10m")
	registerQueueLimitFlags(c.Flags())
	o.onOff.register(c, "accept jobs again", "accept no more jobs")
	c.ValidArgsFunction = completeQueue(a, 1)
	return c
}

func runQueueSet(ctx context.Context, a *app, name string, o *queueSetOptions, f *pflag.FlagSet) error {
	given := func(flags ...string) bool { return slices.ContainsFunc(flags, f.Changed) }
	ofSharing, ofGPUs := given("tier", "priority", "users", "no-preempt"), given("cpu-on-gpu-nodes", "gpu-idle-reclaim")
	ofPools := given("pools", "cancel-blocked") || o.onOff.given()
	limitFields, err := readQueueLimitFlags(f, &volleyv1.Queue{})
	if err != nil {
		return err
	}
	ofScheduling := ofSharing || ofGPUs || ofPools
	switch d := time.Duration(o.idle); {
	case !ofScheduling && len(limitFields) == 0:
		return usagef("queue set %s: nothing to set: give --tier, --pools, --users or another flag of `volley queue set --help`", name)
	case d != 0 && d < time.Second:
		return usagef("--gpu-idle-reclaim %v: want at least 1s, or 0 for never", d)
	case given("priority") && given("tier", "no-preempt"):
		return usagef("--priority sets --tier and --no-preempt: give it without them")
	case given("priority"):
		o.tier, o.noPreempt = o.priority, true
	}
	timeouts, err := parseBlockedTimeouts(o.cancelBlocked)
	if err := cmp.Or(err, o.onOff.check()); err != nil {
		return err
	}
	return withSettings(ctx, a, func(s *session) error {
		// A coordinator that knows no tiers replaces all settings, so it gets the present ones too.
		info, err := findQueue(ctx, s, name)
		if err != nil {
			return err
		}
		q := info.GetQueue()
		fields, _ := readQueueLimitFlags(f, q) // checked above
		for _, setting := range []struct {
			given bool
			field string
			set   func()
		}{
			{given("tier", "priority"), "tier", func() { q.Tier = o.tier }},
			{given("users"), "users", func() { q.Users = o.users }},
			{given("no-preempt", "priority"), "no_preempt", func() { q.NoPreempt = o.noPreempt }},
			{given("cpu-on-gpu-nodes"), "cpu_on_gpu_nodes", func() { q.CpuOnGpuNodes = o.cpu }},
			{given("gpu-idle-reclaim"), "gpu_idle_reclaim_ms", func() { q.GpuIdleReclaimMs = time.Duration(o.idle).Milliseconds() }},
			{given("pools"), "pools", func() { q.Pools = o.pools }},
			{o.onOff.given(), "disabled", func() { q.Disabled = o.onOff.disable }},
			{given("cancel-blocked"), "blocked_timeouts", func() { q.BlockedTimeouts = timeouts }},
		} {
			if setting.given {
				setting.set()
				fields = append(fields, setting.field)
			}
		}
		if q, err = s.UpdateQueue(ctx, q, fields...); err != nil {
			return err
		}
		if len(o.users) > 0 {
			warnOfUnknownSubjects(ctx, a, s, quotaSubjects(o.users, nil)...)
		}
		if len(o.pools) > 0 {
			warnOfEmptyPools(ctx, a, s, o.pools...)
		}
		if ofSharing {
			a.printf("queue %s: tier %s; for %s\n", name, tierText(q), queueUsersText(q))
		}
		if ofGPUs {
			a.printf("queue %s: CPU tasks on GPU nodes: %s; idle GPUs taken back: %s\n", name, yesOrNo(q.GetCpuOnGpuNodes()), idleReclaimText(q))
		}
		if len(limitFields) > 0 {
			printQueueLimits(a, q)
		}
		if ofPools {
			a.printf("queue %s: %s; pools: %s; blocked jobs cancelled: %s\n", name, enabledText(q.GetDisabled()), queuePoolsText(q), blockedTimeoutsText(q))
		}
		return nil
	})
}

func newQueueRmCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:     "rm NAME...",
		Short:   "Reset a queue to the defaults",
		Long:    "Delete the settings of queues. Their jobs stay, and the defaults apply.",
		Example: "  volley queue rm notebooks",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeEach(cmd.Context(), a, args, func(s *session, name string) (string, error) {
				return "queue " + name + " is reset to the defaults", s.DeleteQueue(cmd.Context(), name)
			})
		},
	}
	c.ValidArgsFunction = completeQueue(a, 0)
	return c
}
