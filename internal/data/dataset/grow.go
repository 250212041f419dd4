// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// MaxGrownRecords is the largest Grow.max_records. The coordinator keeps added records in memory.
const MaxGrownRecords = 1_000_000

// CheckGrow says why a job cannot have its Map.grow, if it has one. seeds reads its Map.data.
func CheckGrow(spec *volleyv1.JobSpec, seeds *Reader) error {
	m := spec.GetSpace().GetMap()
	data, most := m.GetData(), m.GetGrow().GetMaxRecords()
	var conflict string
	switch place := sharding.DescribePlaceUse(sharding.PlaceUseOf(spec)); {
	case m.GetGrow() == nil:
		return nil
	case most < data.GetRecords() || most > MaxGrownRecords:
		return fmt.Errorf("map.grow.maxRecords is %d: it must be from %d (the records of map.over) to %d", most, data.GetRecords(), MaxGrownRecords)
	case m.GetShard() != nil:
		conflict = "map.shard: each record starts as soon as it is found; use map.serve to save the start of a process"
	case m.GetTyped() || m.GetBatch() > 0 || seeds.set.HasSamples():
		conflict = "map.typed, map.batch or samples: added records come one by one, as JSON"
	case seeds.set.isFiles():
		conflict = "a map over files: list the first records in a table"
	case data.GetSharedPath() != "" || data.GetOpenColumns():
		conflict = fmt.Sprintf("a table of more than %d MiB, or with thousands of different keys", maxCopyBytes>>20)
	case slices.Contains(data.GetColumns(), rows.AddKey):
		conflict = fmt.Sprintf("a column named %q, under which rows list new records: rename it", rows.AddKey)
	case place != "":
		conflict = "a job that reads " + place + ": records are numbered as they are found, differently in each run"
	case !sharding.TracksRecords(spec):
		conflict = "checkpoint, or a dependency between single tasks: records are numbered as they are found, differently in each run"
	default:
		return checkDistinct(seeds)
	}
	return fmt.Errorf("map.grow cannot be used with %s", conflict)
}

func checkDistinct(r *Reader) error {
	identities, err := r.Identities()
	first := make(map[rows.Identity]uint64, len(identities))
	for record, id := range identities {
		if earlier, ok := first[id]; ok {
			return fmt.Errorf("map.grow runs each record once, but %s repeats %s: remove one", r.Describe(uint64(record)), r.Describe(earlier))
		}
		first[id] = uint64(record)
	}
	return err
}
