// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestDescribeBriefly(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.submit(sweep("grid", 1, 2, 3))
	c.submit(single("one"))
	if _, err := c.CancelJob(c.Ctx, &volleyv1.CancelJobRequest{JobId: "2"}); err != nil {
		t.Fatal(err)
	}
	r, err := c.DescribeJobs(c.Ctx, &volleyv1.DescribeJobsRequest{
		JobIds: []string{"grid", "1:3", "1:2", "2", "1#0", "1", "9", "1:0"}, Brief: true, WithSpec: true, WithExplanations: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	if want := []uint32{2, 3, 5, 7}; !slices.Equal(r.GetPositions(), want) {
		t.Fatalf("positions are %v, want %v", r.GetPositions(), want)
	}
	for n, d := range r.GetJobs() {
		if first := n < 2; (d.GetJob() != nil) != first || (d.GetSpec() != nil) != first || (d.GetChild() == nil) != (n == 2) {
			t.Errorf("detail %d is %v", n, d)
		}
		if d.GetChild().GetParams() != "" || d.GetSpec().GetSpace() != nil {
			t.Errorf("detail %d has parameters: %v", n, d)
		}
	}
	if e := r.GetExplanations(); len(e) != 1 || !strings.Contains(e["1"].GetReason(), "no worker is connected") {
		t.Errorf("explanations are %v", e)
	}
}

// TestPollsAnswerAsViewsDo: copies of jobs change no answer.
func TestPollsAnswerAsViewsDo(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.submit(array("waits", 3))
	c.submit(single("one"))
	if _, err := c.CancelJob(c.Ctx, &volleyv1.CancelJobRequest{JobId: "2"}); err != nil {
		t.Fatal(err)
	}
	requests := [][]string{{"2", "1:1", "1"}, {"1:0", "1:2"}, {"1", "1:2", "1:1", "2"}}
	var want []*volleyv1.DescribeJobsResponse
	for n := range 4 * len(requests) {
		got, err := c.api.jobs.DescribeJobs(c.Ctx, &volleyv1.DescribeJobsRequest{JobIds: requests[n%len(requests)], Brief: true})
		if err != nil {
			t.Fatal(err)
		}
		if n < len(requests) {
			want = append(want, proto.CloneOf(got))
		} else if !proto.Equal(got, want[n%len(requests)]) {
			t.Errorf("poll %d gives %v, want %v", n, got, want[n%len(requests)])
		}
	}
	if _, err := c.CancelJob(c.Ctx, &volleyv1.CancelJobRequest{JobId: "1:2"}); err != nil {
		t.Fatal(err)
	}
	r, err := c.DescribeJobs(c.Ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{"1:2"}, Brief: true})
	if err != nil || !taskEnded(r.GetJobs()[0].GetChild().GetState()) {
		t.Errorf("right after it was cancelled: %v, %v", r, err)
	}
}

func TestExplanationsExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		c := &explanationCache{explain: func(_ context.Context, r *volleyv1.ExplainJobRequest) (*volleyv1.ExplainJobResponse, error) {
			if calls++; r.GetJobId() == "2" {
				return nil, errors.New("deleted")
			}
			return &volleyv1.ExplainJobResponse{State: volleyv1.JobState_JOB_STATE_RUNNABLE}, nil
		}}
		runnable := explanationKey{job: 1, state: volleyv1.JobState_JOB_STATE_RUNNABLE}
		for n, step := range []struct {
			after        time.Duration
			key          explanationKey
			calls, found int
		}{
			{0, runnable, 1, 1},
			{explanationLifetime / 2, runnable, 1, 1},
			{0, explanationKey{job: 1, state: runnable.state, hidden: true}, 2, 1},
			{0, explanationKey{job: 1, state: volleyv1.JobState_JOB_STATE_PENDING}, 3, 1},
			{explanationLifetime / 2, runnable, 4, 1},
			{0, explanationKey{job: 2}, 5, 0},
		} {
			time.Sleep(step.after)
			if found := len(c.explainAll(t.Context(), []explanationKey{step.key})); found != step.found || calls != step.calls {
				t.Errorf("step %d: %d found after %d calls, want %d after %d", n, found, calls, step.found, step.calls)
			}
		}
	})
}

// TestExplanationsAreRenewedAhead: who polls does not wait for a renewal, and many who poll cause one.
func TestExplanationsAreRenewedAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reasons := make(chan string, 1)
		c := &explanationCache{explain: func(context.Context, *volleyv1.ExplainJobRequest) (*volleyv1.ExplainJobResponse, error) {
			return &volleyv1.ExplainJobResponse{Reason: <-reasons}, nil
		}}
		want := func(reason string) {
			t.Helper()
			if got := c.explainAll(t.Context(), []explanationKey{{job: 1}})["1"].GetReason(); got != reason {
				t.Errorf("the reason is %q, want %q", got, reason)
			}
		}
		reasons <- "old"
		want("old")
		time.Sleep(explanationLifetime - 1)
		want("old")
		want("old")
		reasons <- "new"
		time.Sleep(explanationLifetime / 4)
		want("new")
	})
}

func TestListAsInAWSBatch(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	for n, spec := range []*volleyv1.JobSpec{array("Test1", 3), single("test10"), single("4"), single("other")} {
		spec.Origin = &volleyv1.Origin{Definition: []string{"jd:1", "jd:2", "jd1:1", ""}[n]}
		spec.Priority = int32(n % 2)
		if n == 2 {
			spec.Aws = &volleyv1.AwsJob{ShareIdentifier: "blue"}
		}
		c.submit(spec)
	}
	pending, runnable := []volleyv1.JobState{volleyv1.JobState_JOB_STATE_PENDING}, []volleyv1.JobState{volleyv1.JobState_JOB_STATE_RUNNABLE}
	for _, tt := range []struct {
		req  *volleyv1.ListJobsRequest
		want string
	}{
		{&volleyv1.ListJobsRequest{Name: "test1", IgnoreCase: true}, "1"},
		{&volleyv1.ListJobsRequest{Name: "test1*", IgnoreCase: true}, "2 1"},
		{&volleyv1.ListJobsRequest{Name: "test1*"}, "2"},
		{&volleyv1.ListJobsRequest{Definition: "jd"}, "2 1"},
		{&volleyv1.ListJobsRequest{Definition: "jd:2"}, "2"},
		{&volleyv1.ListJobsRequest{Definition: "*"}, "3 2 1"},
		{&volleyv1.ListJobsRequest{ShareIdentifier: "blue"}, "3"},
		{&volleyv1.ListJobsRequest{States: pending}, ""},
		{&volleyv1.ListJobsRequest{States: pending, AwsStates: true}, "1"},
		{&volleyv1.ListJobsRequest{States: runnable, AwsStates: true}, "4 3 2"},
		{&volleyv1.ListJobsRequest{Sort: volleyv1.JobSort_JOB_SORT_NEXT_TO_START}, "2 4 1 3"},
		{&volleyv1.ListJobsRequest{Sort: volleyv1.JobSort_JOB_SORT_NEXT_TO_START, PageSize: 1}, "2"},
		{&volleyv1.ListJobsRequest{Sort: volleyv1.JobSort_JOB_SORT_NEXT_TO_START, Queue: "empty"}, ""},
	} {
		r, err := c.ListJobs(c.Ctx, tt.req)
		var ids []string
		for _, j := range r.GetJobs() {
			ids = append(ids, j.GetId())
		}
		if got := strings.Join(ids, " "); err != nil || got != tt.want {
			t.Errorf("%v gives %q, %v; want %q", tt.req, got, err, tt.want)
		}
	}

	// The id of a deleted job must not mean the job that has these digits as its name.
	if _, err := c.CancelJob(c.Ctx, &volleyv1.CancelJobRequest{JobId: "4"}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.DeleteJobs(c.Ctx, &volleyv1.DeleteJobsRequest{JobIds: []string{"4"}}); err != nil {
		t.Fatal(err)
	}
	_, err := c.CancelJob(c.Ctx, &volleyv1.CancelJobRequest{JobId: "4"})
	wantStatus(t, err, codes.NotFound)
}
