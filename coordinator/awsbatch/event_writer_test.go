// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type bridgeEvent struct {
	Version, ID, Source, Account, Region string
	DetailType                           string `json:"detail-type"`
	Time                                 time.Time
	Resources                            []string
	Detail                               map[string]any
}

// bridgeEvents waits for the end of a job, and returns its events.
func bridgeEvents(h *harness, job string) (events []bridgeEvent) {
	h.t.Helper()
	var native []*volleyv1.Event
	for m, err := range h.client.Events(h.t.Context(), &volleyv1.ListEventsRequest{JobId: job, Follow: true}) {
		if err != nil {
			h.t.Fatal(err)
		}
		for _, e := range m.GetEvents() {
			native = slices.AppendSeq(native, client.SplitEvent(e))
		}
	}
	text, err := h.service.NewEventWriter(h.newCall()).AppendEvents(h.t.Context(), nil, native)
	if err != nil {
		h.t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var e bridgeEvent
		if err := json.Unmarshal(line, &e); err != nil {
			h.t.Fatalf("%v: %s", err, line)
		}
		events = append(events, e)
	}
	return events
}

// bridgeSteps returns status/number of attempts for each event of the job with that end of its id.
func bridgeSteps(events []bridgeEvent, suffix string) string {
	var steps []string
	for _, e := range events {
		if id, _ := e.Detail["jobId"].(string); id[len("00000000-0000-0000-0000-000000000000"):] == suffix {
			attempts, _ := e.Detail["attempts"].([]any)
			steps = append(steps, fmt.Sprint(e.Detail["status"], "/", len(attempts)))
		}
	}
	return strings.Join(steps, " ")
}

func submitForEvents(h *harness, spec *volleyv1.JobSpec) string {
	h.t.Helper()
	spec.Name = "job"
	r, err := h.client.Submit(h.t.Context(), client.Submission{Spec: spec})
	if err != nil {
		h.t.Fatal(err)
	}
	return r.GetJobId()
}

// TestEventsAreDescriptionsOfTheirTime compares events that are written after a job's end with what DescribeJobs said then.
func TestEventsAreDescriptionsOfTheirTime(t *testing.T) {
	t.Parallel()
	h, dir := newHarness(t), t.TempDir()
	h.startWorker("w")
	job := submitForEvents(h, &volleyv1.JobSpec{
		Retry: &volleyv1.Retry{Attempts: 2}, Workdir: dir,
		Run: "test -e tried || { touch tried; exit 3; }; until test -e go; do sleep 0.02; done; exit 4",
	})
	describe := func() map[string]any {
		var r struct{ Jobs []map[string]any }
		h.invokeInto(&r, "DescribeJobs", `{"jobs":["`+job+`"]}`)
		r.Jobs[0]["tags"] = map[string]any{"resourceArn": r.Jobs[0]["jobArn"]}
		return r.Jobs[0]
	}
	var running map[string]any
	waittest.Until(t, "the second attempt", func() bool {
		running = describe()
		attempts, _ := running["attempts"].([]any)
		return running["status"] == "RUNNING" && len(attempts) == 1
	})
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	events := bridgeEvents(h, job)
	if got, want := bridgeSteps(events, ""), "RUNNABLE/0 STARTING/0 RUNNING/0 RUNNABLE/1 STARTING/1 RUNNING/1 FAILED/2"; got != want {
		t.Fatalf("steps are %s, want %s", got, want)
	}
	// At its end the worker reports when the process really began.
	running["startedAt"] = events[6].Detail["startedAt"]
	if diff := cmp.Diff([]any{running, describe()}, []any{events[5].Detail, events[6].Detail}); diff != "" {
		t.Errorf("(-described +events):\n%s", diff)
	}
	if first := fmt.Sprint(events[2].Detail); strings.Contains(first, "exitCode") || strings.Contains(first, "stoppedAt") {
		t.Errorf("the first RUNNING knows the future: %s", first)
	}
	e := events[0]
	want := bridgeEvent{"0", e.ID, "aws.batch", "123456789012", testRegion, "Batch Job State Change", e.Time, []string{fmt.Sprint(e.Detail["jobArn"])}, e.Detail}
	if diff := cmp.Diff(want, e); diff != "" || len(e.ID) != 36 || e.ID == events[1].ID {
		t.Errorf("ids %s and %s (-want +got):\n%s", e.ID, events[1].ID, diff)
	}

	if _, err := volleyv1.NewJobServiceClient(h.conn).DeleteJobs(t.Context(), &volleyv1.DeleteJobsRequest{JobIds: []string{job}}); err != nil {
		t.Fatal(err)
	}
	purged := bridgeEvents(h, job)
	if last := purged[len(purged)-1]; len(purged) != len(events) || last.ID != events[6].ID || last.Detail["jobName"] != "job" || !strings.Contains(fmt.Sprint(last.Detail["container"]), "exitCode:4") {
		t.Errorf("after the purge: %v", purged)
	}
}

func TestEventsOfArraysAndNodes(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("w")
	array := bridgeEvents(h, submitForEvents(h, &volleyv1.JobSpec{Run: "exit $VOLLEY_INDEX", Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 2}}}))
	nodes := bridgeEvents(h, submitForEvents(h, &volleyv1.JobSpec{Run: "true", MultiNode: &volleyv1.MultiNode{Nodes: 2, ShareWorkers: true}}))
	const ran = "RUNNABLE/0 STARTING/0 RUNNING/0 "
	want := []string{"PENDING/0 FAILED/0", ran + "SUCCEEDED/1", ran + "FAILED/1", ran + "SUCCEEDED/1", ran + "SUCCEEDED/1"}
	got := []string{bridgeSteps(array, ""), bridgeSteps(array, ":0"), bridgeSteps(array, ":1"), bridgeSteps(nodes, ""), bridgeSteps(nodes, "#0")}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if first, last := fmt.Sprint(array[0].Detail), fmt.Sprint(array[len(array)-1].Detail); !strings.Contains(first, "RUNNABLE:2") || strings.Contains(first, "startedAt") ||
		!strings.Contains(last, "FAILED:1") || !strings.Contains(last, "Array Child Job failed") {
		t.Errorf("the array begins as %s\nand ends as %s", first, last)
	}
}
