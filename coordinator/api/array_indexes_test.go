// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func arrayOf(t *testing.T, name, indexes string) *volleyv1.JobSpec {
	t.Helper()
	size, ranges, err := sharding.ParseIndexes(indexes)
	if err != nil {
		t.Fatal(err)
	}
	spec := array(name, size)
	spec.ArrayIndexes = ranges
	return spec
}

func spellIndexes(tasks []*volleyv1.Child) string {
	var indexes []uint64
	for _, task := range tasks {
		indexes = append(indexes, task.GetIndex())
	}
	return fmt.Sprint(indexes)
}

// startWorkerThatFails starts a worker on which the task at one position of every job fails.
func startWorkerThatFails(c *cluster, position uint64) {
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		if task.Index == position {
			return workertest.Failed(1)
		}
		return workertest.Result{}
	}})
}

func TestOwnIndexesInCalls(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	startWorkerThatFails(c, 2)
	job := c.ended(c.submit(arrayOf(t, "a", "5,10-30:10")))
	if got := job.GetFailure().GetExampleTask(); got != "1:20" {
		t.Errorf("the example of the failure is %s", got)
	}
	for first, want := range map[uint64]string{0: "[5 10 20 30]", 10: "[10 20 30]", 11: "[20 30]", 31: "[]"} {
		if rows, _ := c.results(&volleyv1.ListResultsRequest{JobId: "a", FirstIndex: first}); spellIndexes(rows) != want {
			t.Errorf("from %d on: got %s, want %s", first, spellIndexes(rows), want)
		}
	}
	summary, err := c.SummarizeTasks(c.Ctx, &volleyv1.SummarizeTasksRequest{JobId: "a", FirstIndex: 6, EndIndex: 21, Picks: []*volleyv1.TaskPick{{Limit: 9}}})
	if err != nil || summary.GetRanges()[1].GetFirstIndex() != 20 || spellIndexes(summary.GetPicked()[0].GetTasks()) != "[10 20]" {
		t.Errorf("the summary is %v, %v", summary, err)
	}
	for _, isBrief := range []bool{false, true} {
		r, err := c.DescribeJobs(c.Ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{"1:2", "1:20", "1:40"}, Brief: isBrief})
		if err != nil || len(r.GetJobs()) != 1 {
			t.Fatalf("brief %t: %v, %v", isBrief, r, err)
		}
		if task := r.GetJobs()[0].GetChild(); task.GetIndex() != 20 || task.GetStoredPosition() != 2 || task.GetState() == succeeded {
			t.Errorf("brief %t: the task is %v", isBrief, task)
		}
	}
	_, err = c.ExplainJob(c.Ctx, &volleyv1.ExplainJobRequest{JobId: "a:2"})
	wantStatus(t, err, codes.NotFound, "job 1 has the indexes 5,10-30:10: there is no index 2")
}

func TestOwnIndexesInDependencies(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.submit(arrayOf(t, "a", "1-5:2"))
	const nToN = volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N
	for _, tt := range []struct {
		indexes    string
		dependency *volleyv1.Dependency
		refusal    string
	}{
		{"0-2", &volleyv1.Dependency{JobId: "a:2"}, "dependsOn[0]: job 1 has the indexes 1-5:2: there is no index 2"},
		{"0-2", &volleyv1.Dependency{JobId: "a", Type: nToN}, "the same indexes; job 1 has the indexes 1-5:2, this one the indexes 0 to 2"},
		{"1-3", &volleyv1.Dependency{JobId: "a", Type: nToN}, "this one the indexes 1-3"},
		{"1,3,5", &volleyv1.Dependency{JobId: "a", Type: nToN}, ""},
		{"0-2", &volleyv1.Dependency{JobId: "a:5"}, ""},
	} {
		spec := arrayOf(t, "b", tt.indexes)
		spec.DependsOn = []*volleyv1.Dependency{tt.dependency}
		if tt.refusal == "" {
			c.submit(spec)
			continue
		}
		_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
		wantStatus(t, err, codes.InvalidArgument, tt.refusal)
	}
	if got := c.describe("b").GetDependsOn()[0].GetJobId(); got != "1:5" {
		t.Errorf("the job depends on %s", got)
	}
	startWorkerThatFails(c, 1)
	if job := c.ended("b"); job.GetCounts().GetSucceeded() != 2 {
		t.Errorf("after 1:3 has failed and 1:5 succeeded, the job is %v", job)
	}
}

func TestReuseByOwnIndex(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	startWorkerThatFails(c, 2)
	for n, tt := range []struct{ before, now, reads, runs string }{
		{"1-5", "1-8", "", "[3 6 7 8]"},
		{"1-5", "1-8", "{index}", "[3 6 7 8]"},
		{"1-5", "1-6", "{size}", "[1 2 3 4 5 6]"},
		{"0-4", "1-5", "", "[2 5]"},
		{"1-5", "0-4", "", "[0 3]"},
		{"1-5", "2-6", "{index}", "[3 6]"},
		{"1-3", "11-13", "", "[11 12 13]"},
		{"0-1", "0-2", "", "[0 1 2]"},
	} {
		for _, keepDone := range []bool{false, true} {
			name := fmt.Sprintf("a%d-%t", n, keepDone)
			before := arrayOf(t, name, tt.before)
			now := arrayOf(t, name, tt.now)
			before.Command = []string{"work", tt.reads}
			now.Command = before.GetCommand()
			c.ended(c.submit(before))
			plan, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: now, KeepDone: keepDone})
			var runs []uint64
			for _, run := range plan.GetRunReasons() {
				for n := range run.GetCount() {
					runs = append(runs, run.GetFirst()+n)
				}
			}
			if err != nil || fmt.Sprint(runs) != tt.runs {
				t.Errorf("%+v, keep done %t: %v run, %v", tt, keepDone, runs, err)
			}
		}
	}
}

func TestOwnIndexesInEvents(t *testing.T) {
	t.Parallel()
	c := newEventCluster(t, 100)
	c.submit(arrayOf(t, "huge", "5-6,10-1000000000:10"))
	c.cancel("huge:20")
	c.cancel("huge")
	all, _, err := c.list(&volleyv1.ListEventsRequest{})
	if err != nil || len(all) != 6 {
		t.Fatalf("%v, %v", all, err)
	}
	var split []*volleyv1.Event
	for e := range client.SplitEvent(all[3]) {
		split = append(split, e)
	}
	if got := eventTexts(split); got != "1:5 FAILED, 1:6 FAILED, 1:10 FAILED" {
		t.Fatalf("the single events are %s", got)
	}
	check := func() {
		t.Helper()
		for want, req := range map[string]*volleyv1.ListEventsRequest{
			"1 RUNNABLE, 1:5-6,10-1000000000:10 RUNNABLE, 1:20 FAILED, 1:5-6,10 FAILED, 1:30-1000000000:10 FAILED, 1 FAILED": {},

			"1:30 RUNNABLE, 1:30 FAILED":                       {JobId: "1:30"},
			"1:10 FAILED, 1:30-1000000000:10 FAILED, 1 FAILED": {After: split[1].GetId()},
		} {
			if events, _, err := c.list(req); err != nil || eventTexts(events) != want {
				t.Errorf("%v: got %q, %v; want %q", req, eventTexts(events), err, want)
			}
		}
		_, _, err := c.list(&volleyv1.ListEventsRequest{JobId: "1:7"})
		wantStatus(t, err, codes.NotFound)
	}
	check()
	c.apply(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{1}}}})
	check()
}
