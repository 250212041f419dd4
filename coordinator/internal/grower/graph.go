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
// until one does. It also keeps room for the lists that its plan expects. Other records get that room once all lists of
// the job have their rows, since an expected one may never be added, as when its cursor has changed.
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

	lists rows.Filter
	// keptRoom is how many records only lists may add, and listsWithoutRow counts those of the job that may lead to them.
	keptRoom, listsWithoutRow uint64
	// waiting are the other records that are within reach, and would need keptRoom.
	waiting []*node
}

// node is a record of the job, or one that is left out.
type node struct {
	// leftOut has its fields until it is part of the job.
	leftOut string
	depth   uint32
	// isListWithoutRow: it is one of graph.lists, and has not succeeded yet. isWaiting: it is in graph.waiting.
	isListWithoutRow, isWaiting bool
	links                       []*node
}

// newGraph returns the graph of a map whose records have these identities. The last of them are the added ones.
func newGraph(m *volleyv1.Map, identities []rows.Identity, added []string) *graph {
	g := &graph{bounds: m.GetGrow(), columns: m.GetData().GetColumns(), nodes: make(map[rows.Identity]*node, len(identities))}
	lists := rows.DecodeLists(m.GetData().GetRefetched())
	g.lists = lists.Filter
	g.keptRoom = lists.Expected
	for i, id := range identities {
		n := &node{isListWithoutRow: g.lists.MayContain(id)}
		isAdded := i >= len(identities)-len(added)
		if isAdded {
			n.depth = unreached
		}
		if n.isListWithoutRow {
			g.countList(isAdded)
		}
		g.nodes[id], g.records = n, append(g.records, n)
	}
	for _, fields := range added {
		g.bytes += len(fields)
	}
	return g
}

// countList notes that the job has one more list.
func (g *graph) countList(isAdded bool) {
	g.listsWithoutRow++
	if isAdded && g.keptRoom > 0 {
		g.keptRoom--
	}
}

// addRow follows the links of a row. Doing so twice adds no record.
func (g *graph) addRow(e rows.Entry) {
	if e.Failed || e.Record >= uint64(len(g.records)) {
		return
	}
	added, _ := rows.AddedRecords(filelist.Skip(e.Text), g.columns) // a worker reports an error in place of such a row
	g.sawAdd = g.sawAdd || added != nil
	from := g.records[e.Record]
	if from.isListWithoutRow {
		from.isListWithoutRow = false
		g.listsWithoutRow--
	}
	for _, fields := range added {
		id := rows.IdentityOf(fields)
		to := g.nodes[id]
		isNewList := to == nil && g.lists.MayContain(id)
		hasNoChance := g.isFull() || (!isNewList && !g.hasRoomBeside(uint64(len(g.waiting))))
		if to == nil && hasNoChance {
			g.overflowed = true
			continue
		}
		isPlain := !isNewList && g.bounds.MaxDepth == nil && g.hasRoomBeside(g.keptRoom)
		if to == nil && isPlain && from.depth != unreached {
			g.nodes[id] = &g.reached
			g.appendRecord(&g.reached, strings.Clone(fields))
			continue
		}
		if to == nil {
			to = &node{leftOut: strings.Clone(fields), depth: unreached, isListWithoutRow: isNewList} // a copy, or it would keep the whole row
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
	case n.leftOut == "" || n.isWaiting:
	case g.isFull():
		g.overflowed = true
	case !n.isListWithoutRow && !g.hasRoomBeside(g.keptRoom):
		n.isWaiting = true
		g.waiting = append(g.waiting, n)
	default:
		if n.isListWithoutRow {
			g.countList(true)
		}
		g.appendRecord(n, n.leftOut)
		n.leftOut = ""
	}
}

// releaseKeptRoom gives the room of lists that have not come to other records. Call it when all rows so far are read.
func (g *graph) releaseKeptRoom() {
	if g.listsWithoutRow > 0 {
		return
	}
	g.keptRoom = 0
	for _, n := range g.waiting {
		n.isWaiting = false
		g.addToJob(n)
	}
	g.waiting = nil
}

func (g *graph) appendRecord(n *node, fields string) {
	g.records = append(g.records, n)
	g.found = append(g.found, fields)
	g.bytes += len(fields)
}

func (g *graph) isFull() bool { return !g.hasRoomBeside(0) || g.bytes >= maxAddedBytes }

// hasRoomBeside reports whether maxRecords allows one more record, and so many others.
func (g *graph) hasRoomBeside(others uint64) bool {
	return uint64(len(g.records))+others < g.bounds.GetMaxRecords()
}

// growthNote is RecordCounts.growth_note.
func (g *graph) growthNote() string {
	const remedy = "; raise it and run again to go on"
	switch tooDeep := len(g.nodes) - len(g.records); {
	case g.overflowed && g.bytes >= maxAddedBytes:
		return fmt.Sprintf("the added records have reached the limit of %d MiB: further ones are left out", maxAddedBytes>>20)
	case g.overflowed || len(g.waiting) > 0:
		return fmt.Sprintf("maxRecords (%s) is reached: further records are left out%s", render.Count(g.bounds.GetMaxRecords()), remedy)
	case tooDeep > 0 && g.bounds.MaxDepth != nil:
		return fmt.Sprintf("maxDepth (%d) is reached: it leaves out %s%s", g.bounds.GetMaxDepth(), render.Plural(uint64(tooDeep), "known record"), remedy)
	case !g.sawAdd:
		return `no row has "add": a task adds records with a line such as {"add": [{…}]} in the file $VOLLEY_RESULTS, a warm program in its answer`
	}
	return ""
}
