// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/rows"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The bytes from which outputs and rows move into blobs.
const packedOutputs, packedRows = 2 << 20, 1 << 20

// TestPackOutputs: results that were put out of the state are read, ranked, taken over
// and kept as before.
//
//test:system
//test:norace
func TestPackOutputs(t *testing.T) {
	t.Parallel()
	const tasks = 600
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		if task.Index%3 == 0 {
			return workertest.Result{Output: fmt.Sprintf(`{"loss":%d}`, task.Index)}
		}
		return workertest.Result{Output: fmt.Sprintf(`{"loss":%d,"text":"%s"}`, task.Index, strings.Repeat("x", packedOutputs/tasks*2))}
	}})
	first := c.submit(array("s", tasks))
	c.ended(first)
	results := func(job string) []*volleyv1.Child {
		list, _ := c.results(&volleyv1.ListResultsRequest{JobId: job})
		return list
	}
	before := results(first)
	n, err := c.api.Outputs.Pack(c.Ctx, nil)
	if err != nil || n < packedOutputs {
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
	if d := cmp.Diff(before, results(first), protocmp.Transform()); d != "" {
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
	if got := results(r.GetJobId()); len(got) != tasks || got[1].GetOutput() != before[1].GetOutput() {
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
	after := results(first)
	if len(after) != tasks || after[0].GetOutput() != before[0].GetOutput() || after[1].GetOutput() != "" ||
		!strings.Contains(after[1].GetAttempts()[0].GetReason(), "cannot be read") {
		t.Errorf("without the blob: %d rows, %.300v", len(after), after[1])
	}
	spec.Metric.Name = "text"
	if _, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true}); err != nil {
		t.Errorf("without the blob nothing can be submitted: %v", err)
	}
}

// TestPackRows: the rows of a map leave the state while it runs, in their order, and are kept.
func TestPackRows(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(workertest.Task) workertest.Result { return workertest.Result{Hold: true} }})
	do := func(e *journalv1.Entry) {
		t.Helper()
		if _, err := c.engine.Do(c.Ctx, e); err != nil {
			t.Fatal(err)
		}
	}
	space := &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Data: &volleyv1.DataSet{Records: 1}}}}
	do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "m", Space: space}}}})
	c.running("1", 1)
	var want []byte
	report := func(size int, wantMoved bool) {
		t.Helper()
		r := &volleyv1.RecordReport{Rows: rows.Append(nil, rows.Entry{Text: make([]byte, size)})}
		want = append(want, r.GetRows()...)
		op := &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Records: []*volleyv1.RecordReport{r}}}}}
		do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: op}})
		if n, err := c.api.Outputs.Pack(c.Ctx, nil); err != nil || n > 0 != wantMoved {
			t.Fatalf("%d bytes were moved after a row of %d: %v", n, size, err)
		}
	}
	report(packedRows/2, false)
	report(packedRows/2, true)
	report(10, false)
	if _, err := c.api.Blobs.Collect(c.Ctx, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	var chunks []state.RowChunk
	c.View(func(s *state.State) { chunks = s.Job(1).RowChunks() })
	if len(chunks) != 2 || len(chunks[1].Held) != 12 {
		t.Fatalf("%d chunks, want a blob and the last row", len(chunks))
	}
	if backup, err := c.api.Outputs.Digests(c.Ctx); err != nil || !slices.ContainsFunc(backup, func(d []byte) bool { return string(d) == chunks[0].Digest }) {
		t.Errorf("a backup has the blobs %x, not that of the rows: %v", backup, err)
	}
	digests, err := c.api.Outputs.RowBlobs(c.Ctx, chunks)
	if err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	for _, d := range digests {
		f, err := c.blobs.Open(d)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := got.ReadFrom(f); errors.Join(err, f.Close()) != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the blobs have %d bytes, want the %d that were reported", got.Len(), len(want))
	}
}
