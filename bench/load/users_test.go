// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestUsers: tasks that do not divide evenly are all run, once.
func TestUsers(t *testing.T) {
	t.Parallel()
	for _, kind := range []Kind{Dispatch, Scale} {
		r := runOK(t, Config{Kind: kind, Tasks: 5003, Users: 10, Arrays: 20, Workers: 2, Samples: 1})
		if r.Result.Tasks != 5003 || r.Result.Jobs != 20 || r.Setup.Users != 10 || r.Result.SubmitSeconds <= 0 {
			t.Errorf("%s: result %+v, setup %+v", kind, r.Result, r.Setup)
		}
	}
	for want, c := range map[string]Config{
		"--users 11: want a number from 1 to 10": {Kind: Dispatch, Tasks: 10, Users: 11},
		"--users -1: want a number from 1":       {Kind: Scale, Users: -1},
		"--jobs 2: want a number from 3 to 10":   {Kind: Scale, Tasks: 10, Users: 3, Arrays: 2},
		"--jobs 2: needs a coordinator":          {Kind: Scale, Arrays: 2, Coordinator: "never-dialed"},
		"--submit-first: drains all workers":     {Kind: Dispatch, SubmitFirst: true, Coordinator: "never-dialed"},
		"leave out --coordinator":                {Kind: Dispatch, Users: 2, Coordinator: "never-dialed"},
	} {
		c.setDefaults(1)
		if err := c.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

// TestSubmitFirst: the workers resume, and the report says that submitting was not timed.
func TestSubmitFirst(t *testing.T) {
	t.Parallel()
	for _, users := range []int{1, 10} {
		r := runOK(t, Config{Kind: Dispatch, Tasks: 5003, Users: users, Workers: 2, SubmitFirst: true})
		if res := r.Result; res.Tasks != 5003 || res.Jobs != users || !r.Setup.SubmitFirst || res.SubmitSeconds <= 0 || res.Seconds <= 0 {
			t.Errorf("%d users: result %+v, setup %+v", users, res, r.Setup)
		}
	}
}

func TestJobsHaveDifferentUsers(t *testing.T) {
	t.Parallel()
	target, err := openTarget(limit(t), &Config{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := target.close(); err != nil {
			t.Error(err)
		}
	}()
	spec := &volleyv1.JobSpec{Name: "j", Command: []string{"noop"}, SubmitDir: target.dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 7}}}
	ids, err := submitForUsers(limit(t), target.client, spec, 3, 3)
	if err != nil {
		t.Fatal(err)
	}
	jobs, err := target.client.Describe(limit(t), false, ids...)
	sizes := map[string]uint64{}
	for _, j := range jobs {
		sizes[j.GetJob().GetUser()] = j.GetJob().GetSize()
	}
	if err != nil || sizes["bench-0"] != 2 || sizes["bench-1"] != 2 || sizes["bench-2"] != 3 {
		t.Errorf("sizes by user %v, error %v", sizes, err)
	}
	if err := target.client.Terminate(limit(t), ids[2], "test"); err != nil {
		t.Fatal(err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if jobs, err := describeJobs(interrupted, target.client, ids); err != nil || jobs[2].GetCounts().GetFailed() != 3 {
		t.Errorf("jobs %v, error %v; want the 3 tasks of the last ended", jobs, err)
	}
	if _, err := describeJobs(interrupted, target.client, append(ids, "99")); err == nil {
		t.Error("no error for a job that the coordinator does not know")
	}
}

// TestWaitingJobs: jobs that start are replaced until enough have ended, and no more wait than were asked for.
func TestWaitingJobs(t *testing.T) {
	t.Parallel()
	r, err := Run(limit(t), Config{Kind: Jobs, Tasks: 30, Waiting: 4, Slots: 1, Dir: t.TempDir()})
	if err != nil || !r.OK() {
		t.Fatalf("report %+v, error %v", r, err)
	}
	if array, jobs := r.Ways[0], r.Ways[1]; array.Tasks != 30 || jobs.Tasks < 30 || jobs.Tasks > 30+4 || jobs.MeanWaiting > 4 {
		t.Errorf("array %+v, jobs %+v", array, jobs)
	}
}
