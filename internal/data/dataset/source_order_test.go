// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"slices"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestIndexesFollowTheNamesOfUnits(t *testing.T) {
	t.Parallel()
	order := orderUnits([]*volleyv1.Unit{
		{Name: "c", Records: 2}, {Name: "empty", FirstRecord: 2}, {Name: "a", FirstRecord: 2, Records: 3}, {Name: "b", FirstRecord: 5, Records: 1},
	})
	for record, want := range []uint64{4, 5, 0, 1, 2, 3} {
		if got := order.IndexOf(uint64(record)); got != want {
			t.Errorf("record %d has the index %d, want %d", record, got, want)
		}
	}
	want := []sharding.Run{{First: 3, Count: 2}, {First: 5, Count: 1}, {First: 0, Count: 1}}
	if got := order.RecordsAt(sharding.Run{First: 1, Count: 4}); !slices.Equal(got, want) {
		t.Errorf("got the records %v, want %v", got, want)
	}
}
