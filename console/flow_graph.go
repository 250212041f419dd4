// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Sizes in a flow's graph, in pixels. A box is wider if its name needs that.
const (
	stepWidth, stepHeight = 148, 48
	stepGapX, stepGapY    = 40, 14
)

// flowGraph has each step to the right of all that it follows.
type flowGraph struct {
	Width, Height int
	Boxes         []stepBox
	// These are the data of SVG paths. FailureEdges lead to steps that run after a failure.
	Edges, FailureEdges string
}

type stepBox struct {
	*volleyv1.StepStatus
	X, Y, Width int
	Class       string
}

// A graphSlot is a place in a column: a step's box, or the lane in which an edge of that step crosses the column.
// Lanes keep edges from running behind boxes.
type graphSlot struct {
	step    *volleyv1.StepStatus
	height  int         // 0 for a lane
	sources []graphEdge // from the column before
	middle  int
}

// A graphEdge leaves a slot to the right.
type graphEdge struct {
	*graphSlot
	isFailure bool
}

func stepClass(s *volleyv1.StepStatus) string {
	if bill.HasKeptFromStarting(s) {
		return "skipped"
	}
	return strings.ToLower(render.Enum(s.GetState()))
}

// assignColumns ignores edges from steps that are not among these.
func assignColumns(steps []*volleyv1.StepStatus) [][]*graphSlot {
	columnOf := map[string]int{}
	for _, s := range steps {
		columnOf[s.GetName()] = 0
	}
	for changed := true; changed; { // ends, since a flow has no loops
		changed = false
		for _, s := range steps {
			for _, name := range s.GetAfterSteps() {
				if before, ok := columnOf[name]; ok && before >= columnOf[s.GetName()] {
					columnOf[s.GetName()], changed = before+1, true
				}
			}
		}
	}
	columns := make([][]*graphSlot, len(steps))
	boxes, lanes := map[string]*graphSlot{}, map[graphEdge]*graphSlot{} // a lane continues an edge in the next column
	for _, s := range slices.SortedStableFunc(slices.Values(steps), func(a, b *volleyv1.StepStatus) int { return columnOf[a.GetName()] - columnOf[b.GetName()] }) {
		box, column := &graphSlot{step: s, height: stepHeight}, columnOf[s.GetName()]
		failures := flow.StepsNamedForFailure(s.GetAfter())
		for _, name := range s.GetAfterSteps() {
			if boxes[name] == nil {
				continue
			}
			edge := graphEdge{boxes[name], slices.Contains(failures, name)}
			for c := columnOf[name] + 1; c < column; c++ {
				if lanes[edge] == nil {
					lanes[edge] = &graphSlot{sources: []graphEdge{edge}}
					columns[c] = append(columns[c], lanes[edge])
				}
				edge.graphSlot = lanes[edge]
			}
			box.sources = append(box.sources, edge)
		}
		boxes[s.GetName()], columns[column] = box, append(columns[column], box)
	}
	return columns
}

// stackColumn puts each slot as near to the height of its sources as the others allow, and returns the height used.
func stackColumn(slots []*graphSlot) (bottom int) {
	for _, slot := range slots {
		for _, source := range slot.sources {
			slot.middle += source.middle
		}
		slot.middle /= max(len(slot.sources), 1)
	}
	slices.SortStableFunc(slots, func(a, b *graphSlot) int { return a.middle - b.middle })
	for _, slot := range slots {
		slot.middle = max(slot.middle, bottom+slot.height/2+1)
		bottom = slot.middle + slot.height/2 + stepGapY
	}
	return bottom
}

// columnWidth has room for whole names, since long ones often differ only in a letter.
func columnWidth(slots []*graphSlot) int {
	const padding, cellPixels, widePixels = 22, 8, 3
	width := stepWidth
	for _, slot := range slots {
		needed := padding + cellPixels*render.Width(slot.step.GetName())
		for _, r := range slot.step.GetName() {
			if unicode.IsUpper(r) || r == 'm' || r == 'w' {
				needed += widePixels
			}
		}
		width = max(width, needed)
	}
	return width
}

func layOutSteps(steps []*volleyv1.StepStatus) (g flowGraph) {
	var edges, failureEdges strings.Builder
	x := 1
	for _, slots := range assignColumns(steps) {
		g.Height = max(g.Height, stackColumn(slots))
		width := columnWidth(slots)
		for _, slot := range slots {
			for _, source := range slot.sources {
				path := &edges
				if source.isFailure {
					path = &failureEdges
				}
				fmt.Fprintf(path, "M%d %dc%d 0 %[3]d %d %d %[4]d", x-stepGapX, source.middle, stepGapX/2, slot.middle-source.middle, stepGapX)
				if slot.step == nil {
					fmt.Fprintf(path, "h%d", width)
				}
			}
			if slot.step != nil {
				g.Width = x + width + 1
				g.Boxes = append(g.Boxes, stepBox{slot.step, x, slot.middle - stepHeight/2, width, stepClass(slot.step)})
			}
		}
		x += width + stepGapX
	}
	g.Edges, g.FailureEdges = edges.String(), failureEdges.String()
	return g
}
