// SPDX-License-Identifier: Apache-2.0

package grower

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The job begins with the list 0, and with the done items 1 and 2 that earlier lists had.
func TestLinksOfUnlistedRecordsWait(t *testing.T) {
	t.Parallel()
	for _, maxDepth := range []*uint32{nil, new(uint32(5))} {
		m := &volleyv1.Map{Data: &volleyv1.DataSet{Columns: []string{"n"}}, Grow: &volleyv1.Grow{MaxRecords: 9, MaxDepth: maxDepth, Incremental: true}}
		done := []string{`{"n":1}`, `{"n":2}`}
		g := newGraph(m, []rows.Identity{rows.IdentityOf(`{"n":0}`), rows.IdentityOf(done[0]), rows.IdentityOf(done[1])}, done)
		for _, step := range []struct {
			page         uint64
			links, found string
		}{{1, "0,10", ""}, {2, "20", ""}, {0, "1,3", `{"n":3} {"n":10}`}, {3, "2", `{"n":3} {"n":10} {"n":20}`}} {
			g.addRow(rows.Entry{Record: step.page, Text: []byte(`{"add":[` + step.links + `]}`)})
			if got := strings.Join(g.found, " "); got != step.found {
				t.Fatalf("maxDepth %v, after page %d: found %s, want %s", maxDepth, step.page, got, step.found)
			}
			if note := g.growthNote(); maxDepth == nil && note != "" {
				t.Errorf("after page %d: %s", step.page, note)
			}
		}
	}
}
