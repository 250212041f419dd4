// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newNodesCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes of the cluster",
		Long: `List the nodes with their state, capacity and usage.

STATE is the coordinator's view of the worker's session:
  READY         takes work
  DISCONNECTED  its connection is broken; its tasks may still be running
  DRAINING      takes no new work and still has tasks; shows the deadline, if any
  DRAINED       takes no new work and has no tasks
  LOST          silent for longer than its lease; its tasks run elsewhere
  LEFT          its worker was stopped
  NO_SESSION    seen by gossip only
"(closed)" marks a node that has drained itself until it is well again, because no task
can start there or its --health-check fails. A note below the table says why.

GOSSIP is the other members' view: alive, suspect, dead, left, or "-" for unknown. It
is informational; where it disagrees with STATE, a note below the table says why.
-o wide adds the pool, zone, type and load that the node reports.

SPOT, PRICE and ENDS appear if a node reports that it is a Spot machine, its price per
hour (volley worker --price), or the time at which it ends. TAKEN counts reclaimed
machines of the same pool, zone and type, with their total machine hours and, from
four on, the rate per hour. Drained and stopped machines do not count.

GPU counts allocated GPUs and those out of use; volley gpu ls has the details.

See volley node for drain, resume and rm. LOST and LEFT nodes are removed after a week.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runNodes(cmd.Context(), a) },
	}
	a.outputFlag(c, "table", listFormats)
	return c
}

func runNodes(ctx context.Context, a *app) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	return a.withSession(ctx, func(s *session) error {
		r, err := s.NodeList(ctx)
		if err != nil {
			return err
		}
		nodes := append(sortedByName(r.GetNodes(), (*volleyv1.Node).GetName), r.GetOthers()...)
		err = printList(a, format, "nodes", nodeListing(time.Now()), render.Slice(nodes))
		if err == nil && (format == render.FormatTable || format == render.FormatWide) {
			printNodeNotes(a, nodes)
		}
		return err
	})
}

// printNodeNotes explains where session and gossip disagree about a node, and why one starts no tasks.
func printNodeNotes(a *app, nodes []*volleyv1.Node) {
	before := "\n"
	for _, n := range nodes {
		if n.GetNote() != "" {
			a.printf("%s%s: %s\n", before, render.Clean(n.GetName()), render.Clean(n.GetNote()))
			before = ""
		}
		if n.GetFault() != "" {
			a.printf("%s%s: closed until it is well again: %s\n", before, render.Clean(n.GetName()), render.Clean(n.GetFault()))
			before = ""
		}
		if text := render.MissingHomes(n); text != "" && n.GetGoneAt() == 0 {
			a.printf("%s%s: %s\n", before, render.Clean(n.GetName()), text)
			before = ""
		}
		if d := n.GetDisk(); d != nil {
			a.printf("%s%s: no tasks start: %s\n", before, render.Clean(n.GetName()), render.Clean(render.DiskShortage(d)))
			before = ""
		}
		if text := render.ImageRefusal(n.GetImages()); text != "" {
			a.printf("%s%s: %s\n", before, render.Clean(n.GetName()), text)
			before = ""
		}
	}
}

func nodeListing(now time.Time) render.Listing[*volleyv1.Node] {
	of := func(used, all string) string { return used + " of " + all }
	return render.Listing[*volleyv1.Node]{
		Name: (*volleyv1.Node).GetName,
		Columns: []render.Column[*volleyv1.Node]{
			{Name: "NODE", Cell: (*volleyv1.Node).GetName},
			{Name: "STATE", Cell: func(n *volleyv1.Node) string { return nodeState(n, now) }, Paint: func(s render.Style, n *volleyv1.Node, text string) string {
				switch n.State {
				case volleyv1.NodeState_NODE_STATE_READY:
					return s.Green(text)
				case volleyv1.NodeState_NODE_STATE_LOST:
					return s.Red(text)
				}
				return s.Yellow(text)
			}},
			{Name: "GOSSIP", Sparse: true, Cell: nodeGossip, Paint: func(s render.Style, n *volleyv1.Node, text string) string {
				switch n.GetGossip().GetState() {
				case volleyv1.GossipState_GOSSIP_STATE_ALIVE:
					return s.Green(text)
				case volleyv1.GossipState_GOSSIP_STATE_DEAD:
					return s.Red(text)
				}
				return s.Yellow(text)
			}},
			{Name: "CPU", Right: true, Cell: func(n *volleyv1.Node) string {
				return of(cpusText(n.GetUsed().GetCpuMilli()), cpusText(n.GetCapacity().GetCpuMilli()))
			}},
			{Name: "MEMORY", Right: true, Cell: func(n *volleyv1.Node) string {
				return of(render.Bytes(n.GetUsed().GetMemoryBytes()), render.Bytes(n.GetCapacity().GetMemoryBytes()))
			}},
			{Name: "GPU", Right: true, Cell: func(n *volleyv1.Node) string {
				text := fmt.Sprintf("%d of %d", n.GetUsed().GetGpu(), n.GetCapacity().GetGpu())
				if n.GetDevicesOut() > 0 {
					text += fmt.Sprintf(" (%d out)", n.GetDevicesOut())
				}
				return text
			}},
			{Name: "RUNNING", Right: true, Cell: func(n *volleyv1.Node) string { return strconv.FormatUint(n.Running, 10) }},
			{Name: "LEASED", Right: true, Cell: func(n *volleyv1.Node) string { return strconv.FormatUint(n.Leased, 10) }},
			{Name: "SEEN", Cell: func(n *volleyv1.Node) string { return render.Ago(n.LastSeenAt, now) }},
			{Name: "DRAIN", Sparse: true, Cell: func(n *volleyv1.Node) string {
				if n.GetDrainReason() == n.GetFault() { // a note has it
					return ""
				}
				return n.GetDrainReason()
			}},
			{Name: "SPOT", Sparse: true, Cell: nodeSpot},
			{Name: "PRICE", Sparse: true, Right: true, Cell: render.Price},
			{Name: "TAKEN", Sparse: true, Cell: func(n *volleyv1.Node) string { return render.ReclaimRate(n.GetSpotPool()) }},
			{Name: "ENDS", Sparse: true, Cell: func(n *volleyv1.Node) string { return render.TimeLeft(n, now) }},
			{Name: "POOL", Wide: true, Sparse: true, Cell: (*volleyv1.Node).GetPool},
			{Name: "ZONE", Wide: true, Sparse: true, Cell: func(n *volleyv1.Node) string {
				return cmp.Or(n.GetZone(), render.Clean(n.GetGossip().GetZone()))
			}},
			{Name: "TYPE", Wide: true, Sparse: true, Cell: (*volleyv1.Node).GetInstanceType},
			{Name: "LOAD", Wide: true, Sparse: true, Right: true, Cell: func(n *volleyv1.Node) string { return nodeLoad(n, now) }},
			{Name: "ID", Wide: true, Cell: (*volleyv1.Node).GetId},
			{Name: "VERSION", Wide: true, Cell: (*volleyv1.Node).GetVersion},
			{Name: "PLATFORM", Wide: true, Cell: (*volleyv1.Node).GetPlatform},
			{Name: "CONNECTED", Wide: true, Cell: func(n *volleyv1.Node) string { return render.Time(n.ConnectedAt) }},
			{Name: "LABELS", Wide: true, Sparse: true, Cell: func(n *volleyv1.Node) string {
				var parts []string
				for _, l := range n.Labels {
					parts = append(parts, l.Key+"="+l.Value)
				}
				return strings.Join(parts, ",")
			}},
		},
	}
}

// nodeGossip is the node's gossip state. It is empty in a cluster without gossip, which hides the
// column.
func nodeGossip(n *volleyv1.Node) string {
	if n.GetGossip() == nil {
		if n.GetNote() != "" {
			return "-"
		}
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(n.GetGossip().GetState().String(), "GOSSIP_STATE_"))
}

func nodeSpot(n *volleyv1.Node) string {
	if n.GetSpot() || n.GetGossip().GetSpot() {
		return "spot"
	}
	return ""
}

// nodeLoad is the last reported load, with its age if it is stale.
func nodeLoad(n *volleyv1.Node, now time.Time) string {
	g := n.GetGossip()
	if g.GetHintAt() == 0 {
		return ""
	}
	text := fmt.Sprintf("%d%%, %s free", (g.GetLoad()+5)/10, render.Bytes(int64(min(g.GetMemoryFree(), 1<<62))))
	if age := now.Sub(time.UnixMilli(g.GetHintAt())); age > time.Minute {
		text += " " + render.Ago(g.GetHintAt(), now)
	}
	return text
}

// nodeState is the node's state, with the deadline of a drain.
func nodeState(n *volleyv1.Node, now time.Time) string {
	text := render.Enum(n.State)
	if n.GetDisk() != nil {
		text += " (disk full)"
	}
	if n.GetFault() != "" {
		text += " (closed)"
	}
	if n.DrainSince == 0 {
		return text
	}
	switch n.State {
	case volleyv1.NodeState_NODE_STATE_DRAINING, volleyv1.NodeState_NODE_STATE_DISCONNECTED:
		switch {
		case n.DrainStopping:
			return text + " (stopping)"
		case n.DrainDeadlineAt > 0:
			return text + " (until " + timeOfDay(n.DrainDeadlineAt, now) + ")"
		}
	case volleyv1.NodeState_NODE_STATE_LOST, volleyv1.NodeState_NODE_STATE_LEFT:
		return text + " (drained)"
	}
	return text
}
