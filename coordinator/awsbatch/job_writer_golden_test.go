// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"bytes"
	"flag"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var updateDetails = flag.Bool("update-details", false, "write testdata/job_details.txt")

// goldenViews returns jobs of every kind, and their tasks in an order in which neighbours differ in one thing at a time.
func goldenViews() (views []jobView) {
	exited := func(number uint32, node string, code int32) *volleyv1.Attempt {
		return &volleyv1.Attempt{Attempt: number, StartedAt: 1_800_000_000_000 + int64(number), DurationUs: 5000, Node: node, StatusReason: why.Exited, ExitCode: &code}
	}
	type attempts = []*volleyv1.Attempt
	lost := &volleyv1.Attempt{Attempt: 1, StartedAt: 1000, Node: "n\"2", StatusReason: why.Host("n\"2"), Reason: why.Revoked}
	tasks := []*volleyv1.Child{
		{State: stateSucceeded, StatusReason: why.Exited, Attempts: attempts{exited(1, "n1", 0)}},
		{State: stateSucceeded, StatusReason: why.Exited, Attempts: attempts{exited(1, "ü", 0)}},
		{State: stateFailed, StatusReason: why.Exited, Attempts: attempts{lost, exited(2, "", 3)}},
		{State: stateRunning, Attempts: attempts{lost, {Attempt: 2, StartedAt: 3000, Node: "n1"}}},
		{State: stateFailed, StatusReason: "by <me>\n"},
		{State: stateRunnable},
		{State: stateStarting},
		{State: statePending},
	}
	const container = `{"image":"i","command":["a"],"environment":[{"name":"A","value":"b"}]}`
	for _, kind := range []struct {
		job        *volleyv1.Job
		properties string
		tasks      int
	}{
		{&volleyv1.Job{Id: "7", Array: true, Definition: "d:1", Tags: []*volleyv1.Tag{{Key: "k", Value: "v"}}}, `{"containerProperties":` + container + `}`, len(tasks)},
		{&volleyv1.Job{Id: "1234567890123", Array: true}, `{"ecsProperties":{"taskProperties":[{"containers":[{"name":"main","image":"i"}]}]}}`, 3},
		{&volleyv1.Job{Id: "9", Array: true, Hidden: true}, "", 1},
		{&volleyv1.Job{Id: "10", MultiNode: true}, `{"nodeProperties":{"numNodes":2,"nodeRangeProperties":[{"targetNodes":"0","container":` + container + `},{"targetNodes":"1","container":{"image":"j"}}]}}`, 2},
		{&volleyv1.Job{Id: "11"}, "", 0},
	} {
		j := kind.job
		j.Name, j.Queue, j.State, j.Size, j.CreatedAt, j.StoppedAt = "j", "q", stateSucceeded, uint64(kind.tasks), 900, 4000
		job := &describedJob{
			Job: j, explanation: &volleyv1.ExplainJobResponse{Reason: `waits for "a"`},
			dependsOn: []*volleyv1.Dependency{{JobId: "3", Type: volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N}},
			template:  newJobTemplate(writerCall, j, &volleyv1.JobSpec{Command: []string{"true"}, Aws: &volleyv1.AwsJob{Json: kind.properties}}),
		}
		whole := jobView{job: job}
		if !j.GetArray() {
			whole.task = tasks[0]
		}
		views = append(views, whole)
		for n, task := range tasks[:kind.tasks] {
			task = &volleyv1.Child{Index: uint64(n * n * n), State: task.GetState(), StatusReason: task.GetStatusReason(), Attempts: task.GetAttempts()}
			views = append(views, jobView{job: job, task: task, isPart: true})
		}
	}
	return views
}

// TestBytesOfJobs: what a writer keeps from one job for the next changes no byte.
func TestBytesOfJobs(t *testing.T) {
	t.Parallel()
	const path = "testdata/job_details.txt"
	var got []byte
	w := newJobWriter(writerCall)
	for _, appendOne := range []func([]byte, jobView) []byte{w.appendDetail, w.appendSummary} {
		got = append(appendList(got, goldenViews(), appendOne), '\n')
	}
	got = bytes.ReplaceAll(got, []byte(`{"jobArn"`), []byte("\n"+`{"jobArn"`))
	if *updateDetails {
		if err := os.WriteFile(path, got, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if diff := cmp.Diff(string(want), string(got)); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
