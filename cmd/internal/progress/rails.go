// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxRails is the most rails side by side. Nobody follows more.
	maxRails = 12
	// minBundle is the number of steps from which those with the same followers share a rail.
	minBundle = 3
)

// The sides on which a line leaves a cell. Their sum is an index into junctions.
const (
	up = 1 << iota
	down
	left
	right
)

const junctions = " │││─╯╮┤─╰╭├─┴┬┼"

// graphRow is a line of a flow's graph. One without a step only joins rails.
type graphRow struct {
	// below is for further lines of the same step.
	rails, below string
	step         *volleyv1.StepStatus
}

// rail leads from a step, or from a bundle of steps, down to their followers. The zero value is a free place.
type rail struct {
	// followers are those that are not drawn yet.
	followers             []int
	isBundle, hasBranched bool
}

// graph lays out steps from top to bottom, each below those that it names. A step is reached from above or from
// the left, and its followers hang below it or on a rail to its right. One that follows none is hollow.
type graph struct {
	steps     []*volleyv1.StepStatus
	followers [][]int
	// undrawn counts the steps that each one names and that have no row yet.
	undrawn []int
	// alike counts the steps by the text of their followers.
	alike map[string]int
	rails []rail
	rows  []graphRow
}

// drawGraph returns the rows of a flow. They have no rails if more than maxRails would be needed.
func drawGraph(steps []*volleyv1.StepStatus) []graphRow {
	g := graph{steps: steps, followers: make([][]int, len(steps)), undrawn: make([]int, len(steps)), alike: map[string]int{}}
	indexes := map[string]int{}
	for i, s := range steps {
		indexes[s.GetName()] = i
	}
	for i, s := range steps {
		for _, name := range s.GetAfterSteps() {
			g.followers[indexes[name]] = append(g.followers[indexes[name]], i)
			g.undrawn[i]++
		}
	}
	for _, followers := range g.followers {
		g.alike[fmt.Sprint(followers)]++
	}
	for i, s := range steps {
		if len(s.GetAfterSteps()) == 0 {
			g.drawFrom(i)
		}
	}
	if len(g.rails) > maxRails {
		g.rows = nil
		for _, s := range steps {
			g.rows = append(g.rows, graphRow{step: s})
		}
	}
	return g.rows
}

// drawFrom goes depth first, which ends a branch before the next needs a rail.
func (g *graph) drawFrom(step int) {
	if len(g.rails) > maxRails {
		return
	}
	g.drawStep(step)
	var ready []int
	for _, follower := range g.followers[step] {
		g.undrawn[follower]--
		if g.undrawn[follower] == 0 {
			ready = append(ready, follower)
		}
	}
	for _, follower := range ready {
		g.drawFrom(follower)
	}
}

func (g *graph) drawStep(step int) {
	followers, above := slices.Clone(g.followers[step]), slices.Clone(g.rails)
	isBundled := len(followers) > 0 && g.alike[fmt.Sprint(followers)] >= minBundle
	var joined []int // the rails that the row connects
	for i, r := range g.rails {
		if at := slices.Index(r.followers, step); at >= 0 {
			joined, g.rails[i].followers, g.rails[i].hasBranched = append(joined, i), slices.Delete(r.followers, at, at+1), true
		}
	}
	var place int
	switch {
	case len(joined) == 0:
		place = g.freePlace(0)
	case len(joined) > 1 || above[joined[0]].isBundle:
		place = g.freePlace(0)
		g.rails[place].followers = []int{step}
		g.addRow(above, append(joined, place), -1, nil)
		above, joined = slices.Clone(g.rails), nil
	case above[joined[0]].hasBranched && (isBundled || len(followers) == 0): // in line with its siblings
		place = g.freePlace(joined[0] + 1)
	default:
		place = g.freePlace(joined[0])
	}
	exit := place
	if isBundled {
		exit = slices.IndexFunc(g.rails[place+1:], func(r rail) bool { return slices.Equal(r.followers, followers) }) + place + 1
		if exit == place {
			exit = g.freePlace(place + 1)
		}
	}
	g.rails[place] = rail{}
	g.rails[exit] = rail{followers: followers, isBundle: isBundled}
	g.addRow(above, append(joined, place, exit), place, g.steps[step])
}

func (g *graph) freePlace(from int) int {
	for from < len(g.rails) && len(g.rails[from].followers) > 0 {
		from++
	}
	if from == len(g.rails) {
		g.rails = append(g.rails, rail{})
	}
	return from
}

// addRow draws the change from the rails above to the present ones, with a line across that connects those in joined
// and passes under the others.
func (g *graph) addRow(above []rail, joined []int, place int, step *volleyv1.StepStatus) {
	first, last := slices.Min(joined), slices.Max(joined)
	var row, below []rune
	for i, r := range g.rails {
		sides, gap, next := 0, ' ', ' '
		if i < len(above) && len(above[i].followers) > 0 {
			sides |= up
		}
		if len(r.followers) > 0 {
			sides, next = sides|down, '│'
		}
		if first < i && i <= last {
			sides |= left
		}
		if first <= i && i < last {
			sides, gap = sides|right, '─'
		}
		cell := []rune(junctions)[sides]
		switch {
		case i == place && len(step.GetAfterSteps()) == 0:
			cell = '○'
		case i == place:
			cell = '●'
		case sides&up != 0 && !slices.Contains(joined, i):
			cell = '│'
		}
		row, below = append(row, cell, gap), append(below, next, ' ')
	}
	g.rows = append(g.rows, graphRow{strings.TrimRight(string(row), " "), strings.TrimRight(string(below), " "), step})
}

func asciiRails(rails string) string {
	return strings.Map(func(r rune) rune {
		return rune(" |||-'.+-`.+-+++o*"[slices.Index([]rune(junctions+"○●"), r)])
	}, rails)
}
