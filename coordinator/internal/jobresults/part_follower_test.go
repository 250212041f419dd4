// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Receipts overlap, and come before their records are done.
func TestPartFollowerSendsTheLastReceiptsOfDoneRecords(t *testing.T) {
	t.Parallel()
	const records = 30
	rapid.Check(t, func(t *rapid.T) {
		got := map[[2]uint64]int{} // by part and row
		follower := NewPartFollower(nil, records, func(m *volleyv1.FollowPartsResponse) error {
			if m.GetStartsOver() {
				clear(got)
			}
			for _, s := range m.GetParts() {
				for runs := s.GetRows(); len(runs) > 0; runs = runs[2:] {
					for n := range runs[1] {
						got[[2]uint64{s.GetPart(), runs[0] + n}]++
					}
				}
			}
			return nil
		})
		states, last := &RecordStates{Done: sharding.NewBitmap(records), Chunks: make([]state.RowChunk, 1)}, map[uint64]rows.Receipt{}
		for part := range uint64(8) {
			first := rapid.Uint64Range(0, records-5).Draw(t, "first")
			r := rows.Receipt{Part: part + 1, FirstRow: 3, Rows: rapid.Uint64Range(0, 2).Draw(t, "rows"), Records: rapid.Uint64Range(1, 5).Draw(t, "records")}
			states.Chunks[0].Held = rows.Append(states.Chunks[0].Held, rows.Entry{Record: first, Text: r.AppendTo(nil)})
			for n := range r.Records {
				last[first+n] = r.Slice(n, 1)
			}
			states.Done.Add(sharding.Run{First: rapid.Uint64Range(0, records-4).Draw(t, "done"), Count: 4})
			want := map[[2]uint64]int{}
			for record, r := range last {
				for n := range r.Rows * states.Done.Count(sharding.Run{First: record, Count: 1}) {
					want[[2]uint64{r.Part, r.FirstRow + n}]++
				}
			}
			if err := follower.SendNew(t.Context(), states, false); err != nil || !maps.Equal(got, want) {
				t.Fatalf("sent %v, want %v: %v", got, want, err)
			}
		}
	})
}
