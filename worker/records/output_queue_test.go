// SPDX-License-Identifier: Apache-2.0

package records

import (
	"errors"
	"slices"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// A record is done only with its outputs, also if the next worker process finds its row.
func TestDoneNeedsOutputs(t *testing.T) {
	t.Parallel()
	path, ignore := t.TempDir()+"/log", func(*volleyv1.RecordReport) {}
	tracker := NewTracker(Task{Records: []sharding.Run{{Count: 3}}, HasOutputs: true}, path, ignore)
	tracker.SetSaveOutputs(func(offset uint64) func() ([]*volleyv1.OutputFile, error) {
		return func() ([]*volleyv1.OutputFile, error) {
			return nil, []error{nil, errors.New("missing"), ErrUnanswered}[offset]
		}
	})
	for offset := range tracker.Len() {
		tracker.Done(offset, []byte("{}"))
	}
	found, err := Recover(tracker.Close(), ignore)
	if err != nil {
		t.Fatal(err)
	}
	defer found.Tracker.Close()
	found.Tracker.Done(2, []byte("{}"))
	pending, failures := found.Tracker.Pending(), found.Tracker.Failures()
	if !slices.Equal(pending, []sharding.Run{{First: 2, Count: 1}}) || !slices.Equal(failures, []Failure{{1, "missing"}}) {
		t.Errorf("pending %v, failed %v", pending, failures)
	}
}
