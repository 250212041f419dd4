// SPDX-License-Identifier: Apache-2.0

package grower

import (
	"fmt"
	"math"
	"strings"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxAddedBytes bounds the added records of a job, which the state keeps in memory.
const maxAddedBytes = 256 << 20

// unreached is the depth of a record to which no way is known.
const unreached = math.MaxInt32

// graph decides which of the records that rows add become part of a job.
//
// Rows come in any order, so the first way to a record need not be the shortest. With maxDepth the graph
// therefore keeps all links, and the records that are too deep: a later row may bring them within reach.
//
// An incremental crawl begins with done records to which no row may lead any more. Their links wait in the same way,
// until one does.
type graph struct {
	bounds  *volleyv1.Grow
	columns []string
	nodes   map[rows.Identity]*node
	// records are the nodes of the job, by index. The last of them are not in the state yet, and have their fields in found.
	records []*node
	found   []string
	bytes   int // of all added records
	// reached is the one node of all records that are found without maxDepth, since there is nothing to tell them apart.
	reached node
	// sawAdd: a row has had rows.AddKey. overflowed: a record was left out because the job is full.
	sawAdd, overflowed bool
}

// node is a record of the job, or one that is left out.
type node struct {
	// leftOut has its fields until it is part of the job.
	leftOut string
	depth   uint32
	links   []*node
}

// newGraph returns the graph of a map whose records have these identities. The last of them are the added ones.
func newGraph(m *volleyv1.Map, identities []rows.Identity, added []string) *graph {
	g := &graph{bounds: m.GetGrow(), columns: m.GetData().GetColumns(), nodes: make(map[rows.Identity]*node, len(identities))}
	for i, id := range identities {
		n := &node{}
		if i >= len(identities)-len(added) {
			n.depth = unreached
		}
		g.nodes[id], g.records = n, append(g.records, n)
	}
	for _, fields := range added {
		g.bytes += len(fields)
	}
	return g
}

// addRow follows the links of a row. Doing so twice adds no record.
func (g *graph) addRow(e rows.Entry) {
	if e.Failed || e.Record >= uint64(len(g.records)) {
		return
	}
	added, _ := rows.AddedRecords(filelist.Skip(e.Text), g.columns) // a worker reports an error in place of such a row
	g.sawAdd = g.sawAdd || added != nil
	from := g.records[e.Record]
	for _, fields := range added {
		id := rows.IdentityOf(fields)
		to := g.nodes[id]
		if to == nil && g.isFull() {
			g.overflowed = true
			continue
		}
		if to == nil && g.bounds.MaxDepth == nil && from.depth != unreached {
			g.nodes[id] = &g.reached
			g.appendRecord(&g.reached, strings.Clone(fields))
			continue
		}
		if to == nil {
			to = &node{leftOut: strings.Clone(fields), depth: unreached} // a copy, or it would keep the whole row
			g.nodes[id] = to
		}
		if g.bounds.MaxDepth == nil && !g.bounds.GetIncremental() {
			g.addToJob(to)
		} else {
			from.links = append(from.links, to)
		}
	}
	g.lowerDepthsBehind(from)
}

// lowerDepthsBehind searches breadth first for records to which the way over start is the shortest so far.
func (g *graph) lowerDepthsBehind(start *node) {
	if start.depth == unreached {
		return
	}
	for queue := []*node{start}; len(queue) > 0; queue = queue[1:] {
		depth := queue[0].depth + 1
		links := queue[0].links
		if g.bounds.MaxDepth == nil { // all that is reached has depth 0, so no link is followed twice
			depth = 0
			queue[0].links = nil
		}
		for _, to := range links {
			if depth < to.depth && depth <= g.bounds.GetMaxDepth() {
				to.depth, queue = depth, append(queue, to)
				g.addToJob(to)
			}
		}
	}
}

func (g *graph) addToJob(n *node) {
	switch {
	case n.leftOut == "":
	case g.isFull():
		g.overflowed = true
	default:
		g.appendRecord(n, n.leftOut)
		n.leftOut = ""
	}
}

func (g *graph) appendRecord(n *node, fields string) {
	g.records = append(g.records, n)
	g.found = append(g.found, fields)
	g.bytes += len(fields)
}

func (g *graph) isFull() bool {
	return uint64(len(g.records)) >= g.bounds.GetMaxRecords() || g.bytes >= maxAddedBytes
}

// growthNote is RecordCounts.growth_note.
func (g *graph) growthNote() string {
	const remedy = "; raise it and run again to go on"
	switch tooDeep := len(g.nodes) - len(g.records); {
	case g.overflowed && g.bytes >= maxAddedBytes:
		return fmt.Sprintf("the added records have reached the limit of %d MiB: further ones are left out", maxAddedBytes>>20)
	case g.overflowed:
		return fmt.Sprintf("maxRecords (%s) is reached: further records are left out%s", render.Count(g.bounds.GetMaxRecords()), remedy)
	case tooDeep > 0 && g.bounds.MaxDepth != nil:
		return fmt.Sprintf("maxDepth (%d) is reached: it leaves out %s%s", g.bounds.GetMaxDepth(), render.Plural(uint64(tooDeep), "known record"), remedy)
	case !g.sawAdd:
		return `no row has "add": a task adds records with a line such as {"add": [{…}]} in the file $VOLLEY_RESULTS, a warm program in its answer`
	}
	return ""
}
