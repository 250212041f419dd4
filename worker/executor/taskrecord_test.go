// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"

	supervisorv1 "github.com/volley-batch/volley/proto/volley/supervisor/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/selfreport"
)

func TestTaskRecordRoundTrip(t *testing.T) {
	t.Parallel()
	c := &execution{
		task:  &Task{Job: 1, Lease: 2, Attempt: 3, Index: 4, Count: 8},
		index: 6, count: 2, dir: "d", ownDir: true, recordsPath: "r", socket: "s", staleResults: selfreport.Stamp{Inode: 9, Size: 10, Modified: 11},
	}
	place := output.Position{Segment: 12, Start: [2]int64{13, 14}}
	var m supervisorv1.TaskRecord
	fillTaskRecord(&m, c, place, nil)
	got, err := parseTaskRecord(&m)
	if err != nil {
		t.Fatal(err)
	}
	want := taskRecord{
		Job: 1, Lease: 2, Attempt: 3, TaskIndex: 4, TaskCount: 8, index: 6, count: 2,
		dir: "d", ownDir: true, records: "r", socket: "s", staleResults: c.staleResults, place: place,
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(taskRecord{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestDamagedTaskRecords(t *testing.T) {
	t.Parallel()
	for name, m := range map[string]*supervisorv1.TaskRecord{
		"none":            nil,
		"before its task": {Index: 3, Count: 1, TaskIndex: 4, TaskCount: 2},
		"beyond its task": {Index: 5, Count: 2, TaskIndex: 4, TaskCount: 2},
		"above its task":  {Index: 4, Count: 3, TaskIndex: 4, TaskCount: 2},
		"overflow":        {Index: math.MaxUint64, Count: 1, TaskIndex: math.MaxUint64, TaskCount: 1},
		"negative offset": {Count: 1, TaskCount: 1, StderrOffset: -1},
	} {
		if k, err := parseTaskRecord(m); err == nil {
			t.Errorf("%s: accepted as %+v", name, k)
		}
	}
}

func TestTaskResultRoundTrip(t *testing.T) {
	t.Parallel()
	const failed = volleyv1.Outcome_OUTCOME_FAILED
	for name, want := range map[string]Result{
		"metric": {Outcome: failed, Reason: "r", Output: []byte("{}"), HasMetric: true, Metric: 1.5},
		"GPUs": {Outcome: volleyv1.Outcome_OUTCOME_DEVICE_FAILED, gpu: core.GPUUse{
			PeakMiB: 1, Millis: 2, Millijoules: 3, UtilizationMilli: 4, SMMilli: 5, DRAMMilli: 6, TensorMilli: 7, Flags: 8,
		}},
		"requeue": {Outcome: volleyv1.Outcome_OUTCOME_REQUEUED, requeueRequested: true},
	} {
		var m supervisorv1.TaskResult
		fillTaskResult(&m, &want)
		got := Result{Outcome: failed, requeueRequested: want.requeueRequested}
		applyTaskResult(&m, &got)
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(Result{}, core.GPUUse{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
