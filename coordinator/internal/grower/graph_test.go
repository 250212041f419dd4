// SPDX-License-Identifier: Apache-2.0

package grower

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pagesWithin returns the pages to which at most depth links lead from page 0.
func pagesWithin(links [][]int, depth int) []int {
	pages := []int{0}
	for range depth {
		for _, page := range pages {
			pages = append(pages, links[page]...)
		}
		slices.Sort(pages)
		pages = slices.Compact(pages)
	}
	return pages
}

// A crawl finds the same pages in whatever order they end, and whenever a new leader reads all rows again.
func TestGraphFindsAllWithinBounds(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		const size = 20
		links := rapid.SliceOfN(rapid.SliceOfN(rapid.IntRange(0, size-1), 1, 4), size, size).Draw(t, "links")
		most, depth := size+1-rapid.IntRange(0, size).Draw(t, "fewer"), size
		m := &volleyv1.Map{Data: &volleyv1.DataSet{Columns: []string{"n"}}, Grow: &volleyv1.Grow{MaxRecords: uint64(most)}}
		if rapid.Bool().Draw(t, "bounded") {
			depth = rapid.IntRange(0, 6).Draw(t, "depth")
			m.Grow.MaxDepth = new(uint32(depth))
		}
		pages, identities, running := []int{0}, []rows.Identity{rows.IdentityOf(`{"n":0}`)}, []int{0}
		var added []string
		var reported []rows.Entry
		g := newGraph(m, identities, added)
		for len(running) > 0 {
			n := len(running) - 1 - rapid.IntRange(0, len(running)-1).Draw(t, "ends")
			row, _ := json.Marshal(map[string]any{"add": links[pages[running[n]]]})
			reported = append(reported, rows.Entry{Record: uint64(running[n]), Text: row})
			running = slices.Delete(running, n, n+1)
			unread := reported[len(reported)-1:]
			if rapid.Bool().Draw(t, "new leader") {
				g, unread = newGraph(m, identities, added), reported
			}
			for _, e := range unread {
				g.addRow(e)
			}
			for _, fields := range g.found {
				var page int
				if _, err := fmt.Sscanf(fields, `{"n":%d}`, &page); err != nil || slices.Contains(pages, page) {
					t.Fatalf("%s after %v: %v", fields, pages, err)
				}
				running, pages = append(running, len(pages)), append(pages, page)
				added, identities = append(added, fields), append(identities, rows.IdentityOf(fields))
			}
			g.found = nil
		}
		want, note := pagesWithin(links, depth), g.growthNote()
		if len(pages) != min(len(want), most) || slices.ContainsFunc(pages, func(page int) bool { return !slices.Contains(want, page) }) {
			t.Fatalf("found %v, want up to %d of %v", pages, most, want)
		}
		if hasAll := len(pages) == len(pagesWithin(links, size)); hasAll != (note == "") || !hasAll && len(pages) < most && !strings.HasPrefix(note, "maxDepth") {
			t.Fatalf("has all: %t; note %q", hasAll, note)
		}
	})
}

func TestShorterWayComesLater(t *testing.T) {
	t.Parallel()
	m := &volleyv1.Map{Data: &volleyv1.DataSet{Columns: []string{"n"}}, Grow: &volleyv1.Grow{MaxRecords: 9, MaxDepth: new(uint32(3))}}
	g := newGraph(m, []rows.Identity{rows.IdentityOf(`{"n":0}`)}, nil)
	for _, step := range []struct {
		page  uint64
		links string
		found int
	}{{0, "1,2", 2}, {2, "3", 3}, {3, "4", 4}, {4, "5", 4}, {1, "4", 5}} {
		g.addRow(rows.Entry{Record: step.page, Text: []byte(`{"add":[` + step.links + `]}`)})
		if len(g.found) != step.found {
			t.Fatalf("after page %d: %v", step.page, g.found)
		}
	}
}
