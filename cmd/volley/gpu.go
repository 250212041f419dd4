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

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newGPUCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "gpu COMMAND",
		Short: "List, cordon and uncordon GPUs",
		Long: `List the GPUs of the cluster, and take them out of use (cordon) or back.

A GPU that fails is cordoned automatically, and its tasks run elsewhere without using
up an attempt. At most 20 % of a pool is cordoned that way; further failing GPUs are
marked SUSPECT and used last.`,
		Example: "  volley gpu ls\n  volley gpu cordon GPU-5d0c --reason 'a loose cable'",
	}, newGPULsCommand(a), newGPUCordonCommand(a), newGPUUncordonCommand(a))
}

func newGPULsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls [NODE]",
		Short: "List the GPUs of the cluster or of a node",
		Long: `List GPUs. Each MIG instance counts as one.

  READY     available to tasks
  CORDONED  taken out of use by an operator; running tasks continue
  FAILED    failed, and was taken out of use
  SUSPECT   failed, and is used last
  GONE      its node no longer detects it
  AWAY      its node is not connected

GIVEN is the share allocated to tasks. The other figures are from the last second,
or "-" if not measured. -o wide adds UUID, power, SM activity, the reason for the
state, and the tasks. volley top shows the same every second.`,
		Example: "  volley gpu ls\n  volley gpu ls gpu-3 -o wide",
		Args:    cobra.MaximumNArgs(1),
	}
	c.ValidArgsFunction = completeNode(a, 1, "gpu")
	away := map[string]bool{}
	return listCommand(a, c, "GPUs", func(now time.Time) render.Listing[*volleyv1.DeviceInfo] { return gpuListing(now, away) },
		func(ctx context.Context, s *session, args []string) ([]*volleyv1.DeviceInfo, error) {
			devices, err := s.Devices(ctx, strings.Join(args, ""))
			if err != nil {
				return nil, err
			}
			nodes, err := s.Nodes(ctx)
			for _, n := range nodes {
				switch n.GetState() {
				case volleyv1.NodeState_NODE_STATE_LOST, volleyv1.NodeState_NODE_STATE_LEFT, volleyv1.NodeState_NODE_STATE_DISCONNECTED:
					away[n.GetId()] = true
				}
			}
			return sortedByName(devices, (*volleyv1.DeviceInfo).GetNode), err
		})
}

// gpuListing lists GPUs. away has the ids of disconnected nodes, whose GPUs are not shown as
// READY.
func gpuListing(now time.Time, away map[string]bool) render.Listing[*volleyv1.DeviceInfo] {
	type device = *volleyv1.DeviceInfo
	milli := func(v uint32) string { return strconv.FormatUint(uint64((v+5)/10), 10) + "%" }
	sample := func(f func(*volleyv1.DeviceSample) string) func(device) string {
		return func(d device) string {
			if d.GetSample() == nil {
				return "-"
			}
			return f(d.GetSample())
		}
	}
	return render.Listing[device]{
		Name: device.GetUuid,
		Columns: []render.Column[device]{
			{Name: "NODE", Cell: device.GetNode},
			{Name: "GPU", Right: true, Cell: func(d device) string { return strconv.FormatUint(uint64(d.GetPosition()), 10) }},
			{Name: "MODEL", Cell: func(d device) string { return strings.TrimPrefix(d.GetName(), "NVIDIA ") }},
			{Name: "MIG", Sparse: true, Cell: device.GetMigProfile},
			{Name: "STATE", Cell: func(d device) string {
				if away[d.GetNodeId()] && d.State == volleyv1.DeviceState_DEVICE_STATE_READY {
					return "AWAY"
				}
				return render.Enum(d.State)
			}, Paint: func(s render.Style, d device, text string) string {
				switch d.State {
				case volleyv1.DeviceState_DEVICE_STATE_READY:
					if away[d.GetNodeId()] {
						return s.Yellow(text)
					}
					return s.Green(text)
				case volleyv1.DeviceState_DEVICE_STATE_FAILED, volleyv1.DeviceState_DEVICE_STATE_GONE:
					return s.Red(text)
				}
				return s.Yellow(text)
			}},
			{Name: "GIVEN", Right: true, Cell: func(d device) string { return milli(d.GetUsedMilli()) }},
			{Name: "LOAD", Right: true, Cell: sample(func(s *volleyv1.DeviceSample) string { return milli(s.GetUtilizationMilli()) })},
			{Name: "SM", Right: true, Wide: true, Cell: sample(func(s *volleyv1.DeviceSample) string {
				if s.SmActiveMilli == nil {
					return "-"
				}
				return milli(s.GetSmActiveMilli())
			})},
			{Name: "MEMORY", Right: true, Cell: func(d device) string {
				all := "?"
				if d.GetMemoryBytes() > 0 {
					all = render.Bytes(d.GetMemoryBytes())
				}
				if d.GetSample() == nil {
					return all
				}
				return render.Bytes(d.GetSample().GetMemoryUsedBytes()) + " of " + all
			}},
			{Name: "POWER", Right: true, Wide: true, Cell: sample(func(s *volleyv1.DeviceSample) string {
				return strconv.FormatUint(uint64((s.GetPowerMw()+500)/1000), 10) + " W"
			})},
			{Name: "TEMP", Right: true, Cell: sample(func(s *volleyv1.DeviceSample) string {
				return strconv.FormatUint(uint64(s.GetTemperatureC()), 10) + " C"
			})},
			{Name: "TASKS", Right: true, Cell: func(d device) string { return strconv.Itoa(len(d.GetTasks())) }},
			{Name: "IDLE", Right: true, Sparse: true, Cell: render.DeviceIdle},
			{Name: "UUID", Wide: true, Cell: func(d device) string { return cmp.Or(d.GetUuid(), "-") }},
			{Name: "XID", Wide: true, Sparse: true, Right: true, Cell: func(d device) string {
				if d.GetXid() == 0 {
					return ""
				}
				return strconv.FormatUint(uint64(d.GetXid()), 10)
			}},
			{Name: "REASON", Wide: true, Sparse: true, Cell: func(d device) string {
				if d.GetReason() == "" || d.GetSince() == 0 {
					return d.GetReason()
				}
				return d.GetReason() + ", " + render.Ago(d.GetSince(), now)
			}},
			{Name: "POOL", Wide: true, Sparse: true, Cell: device.GetPool},
			{Name: "ON IT", Wide: true, Sparse: true, Cell: func(d device) string {
				var list []string
				for _, t := range d.GetTasks() {
					list = append(list, t.GetTask())
				}
				return strings.Join(list, ",")
			}},
		},
	}
}

func newGPUCordonCommand(a *app) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use:   "cordon UUID...",
		Short: "Stop giving a GPU to new tasks",
		Long: `Stop giving GPUs to new tasks until volley gpu uncordon, even across restarts.
Running tasks continue; volley cancel --terminate stops them.

A UUID may be shortened to a unique prefix.`,
		Example: "  volley gpu cordon GPU-5d0c --reason 'a loose cable'",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEachGPU(cmd.Context(), a, args, func(ctx context.Context, s *session, uuid string) (*volleyv1.DeviceInfo, error) {
				return s.CordonDevice(ctx, uuid, reason)
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "`text` to show as the reason in volley gpu ls")
	c.ValidArgsFunction = completeGPU(a, "cordon")
	return c
}

func newGPUUncordonCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "uncordon UUID...",
		Short: "Take a GPU back into use",
		Long: `Give GPUs to tasks again, including those that were cordoned automatically. A GPU
that fails again is cordoned again.`,
		Example: "  volley gpu uncordon GPU-5d0c",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEachGPU(cmd.Context(), a, args, func(ctx context.Context, s *session, uuid string) (*volleyv1.DeviceInfo, error) {
				return s.UncordonDevice(ctx, uuid)
			})
		},
	}
	c.ValidArgsFunction = completeGPU(a, "uncordon")
	return c
}

// forEachGPU applies an action to every GPU, and continues after errors.
func forEachGPU(ctx context.Context, a *app, uuids []string, do func(context.Context, *session, string) (*volleyv1.DeviceInfo, error)) error {
	return a.withSession(ctx, func(s *session) (errs error) {
		for _, uuid := range uuids {
			d, err := do(ctx, s, uuid)
			switch {
			case err == nil:
				text := fmt.Sprintf("%s of %s is %s", render.Clean(d.GetUuid()), render.Clean(d.GetNode()), render.Enum(d.State))
				if n := len(d.GetTasks()); n > 0 && d.State == volleyv1.DeviceState_DEVICE_STATE_CORDONED {
					text += "; " + render.Plural(n, "task") + " on it may finish"
				}
				fmt.Fprintln(a.out, text)
			case errs != nil:
				a.printError(a.err, exitStatus(ctx, err), err)
			default:
				errs = err
			}
		}
		return errs
	})
}

func gpuCompletions(devices []*volleyv1.DeviceInfo, command string, args []string, prefix string) (list []cobra.Completion) {
	for _, d := range devices {
		out := d.State == volleyv1.DeviceState_DEVICE_STATE_CORDONED
		back := out || d.State == volleyv1.DeviceState_DEVICE_STATE_FAILED || d.State == volleyv1.DeviceState_DEVICE_STATE_SUSPECT
		if d.GetUuid() == "" || command == "cordon" && out || command == "uncordon" && !back {
			continue
		}
		if strings.HasPrefix(d.GetUuid(), prefix) && !slices.Contains(args, d.GetUuid()) {
			list = append(list, cobra.CompletionWithDesc(d.GetUuid(), fmt.Sprintf("%s of %s %s", render.Clean(d.GetName()), render.Clean(d.GetNode()), render.Enum(d.State))))
		}
	}
	return list
}
