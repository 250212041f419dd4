// SPDX-License-Identifier: Apache-2.0

package outputpaths

import (
	"context"
	"fmt"

	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// resultList has the tasks or records to which the outputs of a new job belong. All ranks of a job count as one.
type resultList struct {
	count uint64
	// At most one of these is set.
	space   *sharding.Space
	records *dataset.Reader
	shards  *sharding.Layout
	indexes []*volleyv1.IndexRange
}

func newResultList(ctx context.Context, spec *volleyv1.JobSpec, set *dataset.Set) (l resultList, err error) {
	l.indexes = sharding.IndexesOf(spec)
	switch sweep := spec.GetSpace().GetSweep(); {
	case sweep != nil:
		if l.space, err = sharding.NewSpace(sweep); err == nil {
			l.count = l.space.Len()
		}
	case spec.GetSpace().GetMap() == nil:
		l.count = max(spec.GetSpace().GetArray(), 1)
	case set == nil: // its records are not known yet
	case sharding.HasRecordOutputs(spec):
		l.count, l.records = set.Records(), set.NewReader(ctx)
		l.records.SkipFileChecks()
	default:
		l.count, l.shards = set.Layout().Tasks(), set.Layout()
	}
	return l, err
}

func (l resultList) valuesOf(i uint64) (v Values, err error) {
	v = Values{Index: sharding.IndexAt(l.indexes, i), Job: "0"}
	switch {
	case l.space != nil:
		v.Point, err = l.space.At(i)
	case l.records != nil:
		v.Point, err = l.records.Point(i)
	case l.shards != nil:
		v.First = l.shards.Positions(i, 1).First
	}
	return v, err
}

func (l resultList) describe(i uint64) string {
	if l.records != nil {
		return l.records.Describe(i)
	}
	v, _ := l.valuesOf(i)
	if v.Point.Len() > 0 {
		return fmt.Sprintf("task %d %.200s", v.Index, v.Point.AppendWritten(nil))
	}
	return fmt.Sprintf("task %d", v.Index)
}

func (l resultList) close() {
	if l.records != nil {
		_ = l.records.Close() // only read
	}
}
