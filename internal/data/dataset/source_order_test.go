// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"fmt"
	"slices"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestIndexesAndRecordsLeadToEachOther(t *testing.T) {
	t.Parallel()
	order := newOrderOfRuns([]sharding.Run{{First: 2, Count: 3}, {First: 5, Count: 1}, {First: 0, Count: 2}})
	for record, want := range []uint64{4, 5, 0, 1, 2, 3} {
		if got := order.IndexOf(uint64(record)); got != want {
			t.Errorf("record %d has the index %d, want %d", record, got, want)
		}
	}
	want := []sharding.Run{{First: 3, Count: 3}, {First: 0, Count: 1}}
	if got := order.RecordsAt(sharding.Run{First: 1, Count: 4}); !slices.Equal(got, want) {
		t.Errorf("got the records %v, want %v", got, want)
	}
}

func TestObjectsAreInTheOrderOfTheirKeysWhateverTheServerDoes(t *testing.T) {
	late := numberedKeys()
	late = append(slices.Concat(late[:100], late[130:]), late[100:130]...)
	for name, keys := range map[string][]string{"in order": numberedKeys(), "some come late": late} {
		serveKeys(t, keys)
		m := &volleyv1.Map{Over: "s3://photos/*.jpg", Typed: true, Serve: true}
		built, err := Build(t.Context(), t.TempDir(), m, BuildOptions{Keys: true, StreamObjects: 15, RangeObjects: 8, MayPlanUnits: func(bool) bool { return true }})
		must(t, err)
		t.Cleanup(func() { _ = built.Close() })
		spec := &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}
		_, _, err = built.PlanUnits(t.Context(), spec, UnitOptions{Table: TableNotes{HasUnknownRows: true}, OnProgress: func(string, ...uint64) {}})
		must(t, err)
		set, err := Open(t.Context(), spec, built)
		must(t, err)
		order, err := ReadSourceOrder(t.Context(), set)
		must(t, err)
		reader := set.NewReader(t.Context())
		for record := range uint64(len(keys)) {
			want := fmt.Sprintf("s3://photos/%03d.jpg", order.IndexOf(record))
			if got := reader.Describe(record); got != want {
				t.Fatalf("%s: %s has the index of %s", name, got, want)
			}
		}
		must(t, reader.Close())
	}
}
