// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestPackOutputs: results that were put out of the state are read, ranked, taken over
// and kept as before.
func TestPackOutputs(t *testing.T) {
	t.Parallel()
	const tasks = 600
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		if task.Index%3 == 0 {
			return workertest.Result{Output: fmt.Sprintf(`{"loss":%d}`, task.Index)}
		}
		return workertest.Result{Output: fmt.Sprintf(`{"loss":%d,"text":"%s"}`, task.Index, strings.Repeat("x", packThreshold/tasks*2))}
	}})
	first := c.submit(array("s", tasks))
	c.ended(first)
	rows := func(job string) []*volleyv1.Child {
		list, _ := c.results(&volleyv1.ListResultsRequest{JobId: job})
		return list
	}
	before := rows(first)
	n, err := c.api.Outputs.Pack(c.Ctx, nil)
	if err != nil || n < packThreshold {
		t.Fatalf("%d bytes were moved: %v", n, err)
	}
	if n, err := c.api.Outputs.Pack(c.Ctx, nil); err != nil || n != 0 {
		t.Errorf("%d bytes were moved again: %v", n, err)
	}
	held := 0
	if err := c.engine.View(c.Ctx, func(s *state.State) {
		for _, o := range s.Job(1).AppendHeld(nil, 1) {
			held += len(o.Output)
		}
	}); err != nil {
		t.Fatal(err)
	}
	if held > tasks*20 {
		t.Errorf("%d bytes are still in the state", held)
	}
	if _, err := c.api.Blobs.Collect(c.Ctx, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(before, rows(first), protocmp.Transform()); d != "" {
		t.Errorf("results (-before +after):\n%.2000s", d)
	}
	one, err := c.DescribeJobs(c.Ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{first + ":1"}})
	if err != nil || one.GetJobs()[0].GetChild().GetOutput() != before[1].GetOutput() {
		t.Errorf("one of them: %.200v %v", one, err)
	}
	spec := array("s", tasks)
	spec.Metric = &volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MAX}
	r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true})
	if err != nil {
		t.Fatal(err)
	}
	if r.GetJob().GetBest().GetValue() != tasks-1 {
		t.Errorf("the best of those taken over is %v", r.GetJob().GetBest())
	}
	if got := rows(r.GetJobId()); len(got) != tasks || got[1].GetOutput() != before[1].GetOutput() {
		t.Errorf("%d results were taken over, %.100v", len(got), got[1])
	}

	// A blob that is lost costs its results, and they say so.
	digests, err := c.blobs.All()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range digests {
		if err := c.blobs.Remove(d); err != nil {
			t.Fatal(err)
		}
	}
	after := rows(first)
	if len(after) != tasks || after[0].GetOutput() != before[0].GetOutput() || after[1].GetOutput() != "" ||
		!strings.Contains(after[1].GetAttempts()[0].GetReason(), "cannot be read") {
		t.Errorf("without the blob: %d rows, %.300v", len(after), after[1])
	}
	spec.Metric.Name = "text"
	if _, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true}); err != nil {
		t.Errorf("without the blob nothing can be submitted: %v", err)
	}
}
