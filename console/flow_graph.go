// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Sizes in a flow's graph, in pixels. flow.html draws boxes of this size.
const (
	stepWidth, stepHeight = 148, 48
	stepGapX, stepGapY    = 40, 14
	stepLabelCells        = 17
)

// flowGraph has each step to the right of all that it follows.
type flowGraph struct {
	Width, Height int
	Boxes         []stepBox
	// Edges is the data of an SVG path.
	Edges string
}

type stepBox struct {
	*volleyv1.StepStatus
	X, Y         int
	Label, Class string
}

// A graphSlot is a place in a column: a step's box, or the lane in which an edge of that step crosses the column.
// Lanes keep edges from running behind boxes.
type graphSlot struct {
	step    *volleyv1.StepStatus
	height  int          // 0 for a lane
	sources []*graphSlot // in the column before
	middle  int
}

func stepClass(s *volleyv1.StepStatus) string { return strings.ToLower(render.Enum(s.GetState())) }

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
	tracks := map[string][]*graphSlot{} // a step's box, then its lanes
	for _, s := range slices.SortedStableFunc(slices.Values(steps), func(a, b *volleyv1.StepStatus) int { return columnOf[a.GetName()] - columnOf[b.GetName()] }) {
		box, column := &graphSlot{step: s, height: stepHeight}, columnOf[s.GetName()]
		for _, name := range s.GetAfterSteps() {
			track := tracks[name]
			if track == nil {
				continue
			}
			for c := columnOf[name] + len(track); c < column; c++ {
				lane := &graphSlot{sources: track[len(track)-1:]}
				track, columns[c] = append(track, lane), append(columns[c], lane)
			}
			tracks[name], box.sources = track, append(box.sources, track[len(track)-1])
		}
		tracks[s.GetName()], columns[column] = []*graphSlot{box}, append(columns[column], box)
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

func layOutSteps(steps []*volleyv1.StepStatus) (g flowGraph) {
	var edges strings.Builder
	for column, slots := range assignColumns(steps) {
		g.Height = max(g.Height, stackColumn(slots))
		x := 1 + column*(stepWidth+stepGapX)
		for _, slot := range slots {
			for _, source := range slot.sources {
				fmt.Fprintf(&edges, "M%d %dc%d 0 %[3]d %d %d %[4]d", x-stepGapX, source.middle, stepGapX/2, slot.middle-source.middle, stepGapX)
			}
			if slot.step == nil {
				fmt.Fprintf(&edges, "h%d", stepWidth)
				continue
			}
			g.Width = x + stepWidth + 1
			g.Boxes = append(g.Boxes, stepBox{slot.step, x, slot.middle - stepHeight/2, render.Truncate(render.Clean(slot.step.GetName()), stepLabelCells), stepClass(slot.step)})
		}
	}
	g.Edges = edges.String()
	return g
}
