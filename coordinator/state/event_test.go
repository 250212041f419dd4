// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// TestSavedEvent names no fields, so that a new one must be added here.
func TestSavedEvent(t *testing.T) {
	t.Parallel()
	for _, extra := range []*eventExtra{nil, {counts: &volleyv1.Counts{Failed: 1}}, {purged: &JobSummary{Owner{"ann", "lab"}, "name", "queue", true, true, true, nil}}} {
		e := Event{1, sharding.Run{First: 2, Count: 3}, 4, "reason", extra, 5, 6, noExit, uint8(stateRunning), uint8(stateFailed), true, true}
		if d := cmp.Diff(e, EventOfSaved(e.Saved()), cmp.AllowUnexported(Event{}, eventExtra{}, JobSummary{}), protocmp.Transform()); d != "" {
			t.Errorf("(-saved +read)\n%s", d)
		}
	}
}
