// SPDX-License-Identifier: Apache-2.0

package records

import (
	"path/filepath"
	"slices"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestHeldBackRecordsNeitherRunNorCount(t *testing.T) {
	t.Parallel()
	var done []uint64
	note := func(r *volleyv1.RecordReport) { done = append(done, r.GetDone()...) }
	first := NewTracker(Task{Records: []sharding.Run{{Count: 3}}}, filepath.Join(t.TempDir(), "log"), note)
	first.HoldBack(sharding.NewSet(sharding.Run{First: 1, Count: 1}), true)
	first.Done(0, []byte(`{}`))
	found, err := Recover(first.Close(), note) // as the next worker does
	if err != nil {
		t.Fatal(err)
	}
	for offset := range All(found.Tracker.Pending()) {
		found.Tracker.Done(offset, nil)
	}
	found.Tracker.ReportAll()
	found.Tracker.Close()
	if !slices.Equal(done, []uint64{0, 1, 2, 1}) {
		t.Errorf("the runs %v are reported as done", done)
	}
}
