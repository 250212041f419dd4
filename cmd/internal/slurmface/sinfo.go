// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
)

const sinfoUsage = `Usage: sinfo [OPTIONS...]

This is Volley's sinfo. It lists the queues as partitions, with their nodes.`

var sinfoOptions = []option{
	{'o', "format", "FORMAT", `fields by letter, as in "%P %c %m %G"`},
	{'O', "Format", "FIELDS", "fields by name, as in NodeList,CPUsState"},
	{'l', "long", "", "more fields"},
	{'N', "Node", "", "a line for each node"},
	{'n', "nodes", "NODES", "only these nodes"},
	{'h', "noheader", "", "no header"},
	{'p', "partition", "NAMES", "only these partitions"},
	{'t', "states", "STATES", "only nodes in these states, as in idle,mix"},
	{'s', "summarize", "", "a line for each partition"},
	{'a', "all", "", ""},
	{'e', "exact", "", ""},
	{0, "noconvert", "", ""},
}

// nodeGroup is a line of sinfo: nodes that agree in all its fields, except in those that count or list them.
type nodeGroup struct {
	partition partition
	nodes     []node
}

// first stands for all of the group. Its values are zero in a partition without nodes.
func (g *nodeGroup) first() node {
	if len(g.nodes) == 0 {
		return node{}
	}
	return g.nodes[0]
}

func runSinfo(ctx context.Context, f *Face, line *commandLine) error {
	if err := line.refuseWords(); err != nil {
		return err
	}
	partitions, err := readPartitions(ctx, f)
	if err != nil {
		return err
	}
	return printSinfo(f, line, partitions)
}

func printSinfo(f *Face, line *commandLine, partitions []partition) error {
	singles, err := selectNodes(line, partitions)
	if err != nil {
		return err
	}
	columns, err := chooseLayout(sinfoFields, line, "SINFO", chooseSinfoFormat(line, singles))
	if err != nil {
		return err
	}
	groups := singles
	if line.has("Node") {
		groups = slices.DeleteFunc(groups, func(g *nodeGroup) bool { return len(g.nodes) == 0 })
		slices.SortStableFunc(groups, func(a, b *nodeGroup) int { return cmp.Compare(a.first().GetName(), b.first().GetName()) })
	} else {
		groups = mergeGroups(singles, columns)
	}
	printHeading(f.Out, line)
	return columns.print(f.Out, groups, !line.has("noheader"))
}

// selectNodes returns a group for each node of each partition, and an empty one for a partition that has none.
func selectNodes(line *commandLine, partitions []partition) (singles []*nodeGroup, err error) {
	var names []string
	if line.has("nodes") {
		if names, err = batchscript.ExpandHostList(line.last("nodes")); err != nil {
			return nil, err
		}
	}
	states := splitList(strings.ToLower(line.last("states")))
	for _, p := range partitions {
		if !allows(line.list("partition"), p.GetName()) {
			continue
		}
		before := len(singles)
		for _, n := range p.nodes {
			if state := n.state(); allows(names, n.GetName()) && allows(states, "all", strings.TrimSuffix(state.short, "*"), state.long) {
				singles = append(singles, &nodeGroup{partition: p, nodes: []node{n}})
			}
		}
		if len(singles) == before {
			singles = append(singles, &nodeGroup{partition: p})
		}
	}
	return singles, nil
}

func chooseSinfoFormat(line *commandLine, singles []*nodeGroup) string {
	partitionWidth := len("PARTITION")
	nodeWidth := len("NODELIST ")
	for _, g := range singles {
		partitionWidth = max(partitionWidth, len(formatPartition(g)))
		nodeWidth = max(nodeWidth, len(g.first().GetName()))
	}
	partition := fmt.Sprintf("%%%dP", partitionWidth)
	ofNode := fmt.Sprintf("%%%dN %%.6D %%.%dP", nodeWidth, partitionWidth)
	switch {
	case line.has("summarize"):
		return partition + " %.5a %.10l %.16F %N"
	case line.has("Node") && line.has("long"):
		return ofNode + " %.11T %4c %.8z %.6m %.8d %.6w %.8f %20E"
	case line.has("Node"):
		return ofNode + " %6t"
	case line.has("long"):
		return partition + " %.5a %.10l %.10s %.4r %.8h %.10g %.6D %.11T %N"
	}
	return partition + " %.5a %.10l %.6D %.6t %N"
}

// summingLetters are those of the fields that count or list the nodes of a group.
const summingLetters = "ACDFN"

func mergeGroups(singles []*nodeGroup, columns layout[*nodeGroup]) (groups []*nodeGroup) {
	byValues := map[string]*nodeGroup{}
	for _, single := range singles {
		var key strings.Builder
		for _, c := range columns.columns {
			if strings.IndexByte(summingLetters, c.letter) < 0 {
				key.WriteString(c.value(single) + "\n")
			}
		}
		g := byValues[key.String()]
		if g == nil {
			byValues[key.String()] = single
			groups = append(groups, single)
		} else if len(single.nodes) > 0 && !slices.Contains(g.nodes, single.first()) {
			g.nodes = append(g.nodes, single.first())
		}
	}
	return groups
}

var sinfoFields = []field[*nodeGroup]{
	{'a', "available", "AVAIL", func(g *nodeGroup) string { return g.partition.availability() }},
	{'A', "nodeai", "NODES(A/I)", func(g *nodeGroup) string { return countNodes(g).formatBriefly() }},
	{'b', "features_act", "ACTIVE_FEATURES", func(g *nodeGroup) string { return g.first().features() }},
	{'B', "maxcpuspernode", "MAX_CPUS_PER_NODE", fixed[*nodeGroup](unlimited)},
	{'c', "cpus", "CPUS", formatNodeCPUs},
	{'C', "cpusstate", "CPUS(A/I/O/T)", func(g *nodeGroup) string { return countGroupCPUs(g).format() }},
	{'d', "disk", "TMP_DISK", fixed[*nodeGroup]("0")},
	{'D', "nodes", "NODES", func(g *nodeGroup) string { return strconv.Itoa(len(g.nodes)) }},
	{'e', "freemem", "FREE_MEM", formatFreeMemory},
	{'E', "reason", "REASON", func(g *nodeGroup) string { return cmp.Or(g.first().GetDrainReason(), "none") }},
	{'f', "features", "AVAIL_FEATURES", func(g *nodeGroup) string { return g.first().features() }},
	{'F', "nodeaiot", "NODES(A/I/O/T)", func(g *nodeGroup) string { return countNodes(g).format() }},
	{'g', "groups", "GROUPS", fixed[*nodeGroup]("all")},
	{'G', "gres", "GRES", func(g *nodeGroup) string { return formatGPUs("", int(g.first().GetCapacity().GetGpu()), null) }},
	{'h', "oversubscribe", "OVERSUBSCRIBE", fixed[*nodeGroup]("NO")},
	{'l', "time", "TIMELIMIT", func(g *nodeGroup) string { return formatLimit(g.partition.maxTime(), formatShortDuration, "infinite") }},
	{'L', "defaulttime", "DEFAULTTIME", func(g *nodeGroup) string { return formatLimit(g.partition.defaultTime(), formatShortDuration, "n/a") }},
	{'m', "memory", "MEMORY", func(g *nodeGroup) string { return fmt.Sprint(g.first().GetCapacity().GetMemoryBytes() >> 20) }},
	{'n', "nodehost", "HOSTNAMES", func(g *nodeGroup) string { return g.first().GetName() }},
	{'N', "nodelist", "NODELIST", func(g *nodeGroup) string { return batchscript.CompressHostList(listNodeNames(g.nodes)) }},
	{'o', "nodeaddr", "NODE_ADDR", func(g *nodeGroup) string { return g.first().GetName() }},
	{'O', "cpusload", "CPU_LOAD", fixed[*nodeGroup](notKnown)},
	{'p', "prioritytier", "PRIO_TIER", func(g *nodeGroup) string { return fmt.Sprint(g.partition.GetTier() + 1) }},
	{'P', "partition", "PARTITION", formatPartition},
	{'r', "root", "ROOT", fixed[*nodeGroup]("no")},
	{'R', "partitionname", "PARTITION", func(g *nodeGroup) string { return g.partition.GetName() }},
	{'s', "size", "JOB_SIZE", fixed[*nodeGroup]("1-infinite")},
	{'t', "statecompact", "STATE", func(g *nodeGroup) string { return findGroupState(g).short }},
	{'T', "statelong", "STATE", func(g *nodeGroup) string { return findGroupState(g).long }},
	{'v', "version", "VERSION", fixed[*nodeGroup](slurmVersion)},
	{'w', "weight", "WEIGHT", fixed[*nodeGroup]("1")},
	// Slurm takes each CPU for a socket unless it is told more.
	{'X', "sockets", "SOCKETS", formatNodeCPUs},
	{'Y', "cores", "CORES", fixed[*nodeGroup]("1")},
	{'Z', "threads", "THREADS", fixed[*nodeGroup]("1")},
	{'z', "socketcorethread", "S:C:T", func(g *nodeGroup) string { return formatNodeCPUs(g) + ":1:1" }},
	{0, "allocmem", "ALLOCMEM", func(g *nodeGroup) string { return fmt.Sprint(g.first().GetUsed().GetMemoryBytes() >> 20) }},
	{0, "cluster", "CLUSTER", fixed[*nodeGroup](clusterName)},
	{0, "gresused", "GRES_USED", func(g *nodeGroup) string { return formatGPUs("", int(g.first().GetUsed().GetGpu()), null) }},
}

func formatPartition(g *nodeGroup) string {
	if g.partition.isDefault() {
		return g.partition.GetName() + "*"
	}
	return g.partition.GetName()
}

func formatNodeCPUs(g *nodeGroup) string { return strconv.Itoa(g.first().cpus()) }

// formatFreeMemory returns the mebibytes that no task has asked for.
func formatFreeMemory(g *nodeGroup) string {
	return fmt.Sprint((g.first().GetCapacity().GetMemoryBytes() - g.first().GetUsed().GetMemoryBytes()) >> 20)
}

func findGroupState(g *nodeGroup) nodeState {
	if len(g.nodes) == 0 {
		return nodeState{short: "n/a", long: "n/a"}
	}
	return g.first().state()
}

// usage counts nodes or CPUs.
type usage struct{ allocated, idle, other int }

func (u usage) formatBriefly() string { return fmt.Sprintf("%d/%d", u.allocated, u.idle) }

func (u usage) format() string {
	return fmt.Sprintf("%s/%d/%d", u.formatBriefly(), u.other, u.allocated+u.idle+u.other)
}

func countNodes(g *nodeGroup) (u usage) {
	for _, n := range g.nodes {
		switch {
		case n.usedCPUs() > 0:
			u.allocated++
		case n.takesWork():
			u.idle++
		default:
			u.other++
		}
	}
	return u
}

func countGroupCPUs(g *nodeGroup) (u usage) {
	for _, n := range g.nodes {
		u.allocated += n.usedCPUs()
		if n.takesWork() {
			u.idle += n.cpus() - n.usedCPUs()
		} else {
			u.other += n.cpus() - n.usedCPUs()
		}
	}
	return u
}
