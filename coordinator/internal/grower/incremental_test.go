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

// The job begins with the list 0, and its plan expects the lists 1 and 2. Each case is also read by a new leader after
// every row.
func TestListsKeepTheirRoom(t *testing.T) {
	t.Parallel()
	fieldsOf := func(n string) string { return `{"n":` + n + `}` }
	var lists []rows.Identity
	for _, n := range []string{"0", "1", "2"} {
		lists = append(lists, rows.IdentityOf(fieldsOf(n)))
	}
	data := &volleyv1.DataSet{Columns: []string{"n"}, Refetched: rows.Lists{Filter: rows.NewFilter(lists), Expected: 2}.Encode()}
	for _, tc := range []struct {
		name string
		// links has what the first records add; "failed" stands for an error.
		links  []string
		want   string
		isFull bool
	}{
		{"items come before the lists", []string{"10,11,12,1", "", "13,2"}, "10 1 2", true},
		{"the last list is gone", []string{"10,11,12,1", "", "13"}, "10 1 11", true},
		{"the cursors have changed", []string{"10,11,7"}, "10 11 7", false},
		{"a list fails", []string{"10,11,1", "", "failed"}, "10 1", true},
	} {
		for _, maxDepth := range []*uint32{nil, new(uint32(5))} {
			for _, hasNewLeaders := range []bool{false, true} {
				m := &volleyv1.Map{Data: data, Grow: &volleyv1.Grow{MaxRecords: 4, MaxDepth: maxDepth, Incremental: true}}
				identities := []rows.Identity{lists[0]}
				g := newGraph(m, identities, nil)
				var added []string
				var reported []rows.Entry
				for i, links := range tc.links {
					reported = append(reported, rows.Entry{Record: uint64(i), Text: []byte(`{"add":[` + links + `]}`), Failed: links == "failed"})
					unread := reported[i:]
					if hasNewLeaders {
						g = newGraph(m, identities, added)
						unread = reported
					}
					for _, e := range unread {
						g.addRow(e)
					}
					g.releaseKeptRoom()
					for _, fields := range g.found {
						added = append(added, fields)
						identities = append(identities, rows.IdentityOf(fields))
					}
					g.found = nil
				}
				got := strings.NewReplacer(`{"n":`, "", "}", "").Replace(strings.Join(added, " "))
				if note := g.growthNote(); got != tc.want || strings.HasPrefix(note, "maxRecords") != tc.isFull {
					t.Errorf("%s, maxDepth %v, new leaders %t: added %s, want %s; note %q", tc.name, maxDepth, hasNewLeaders, got, tc.want, note)
				}
			}
		}
	}
}
