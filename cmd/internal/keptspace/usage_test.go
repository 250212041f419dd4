// SPDX-License-Identifier: Apache-2.0

package keptspace

import (
	"context"
	"crypto/rand"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// folderBytes is the size of the folder of a fakeCoordinator.
const folderBytes = 40_960

// fakeCoordinator has jobs of one size.
type fakeCoordinator struct {
	jobs     []*volleyv1.Job
	jobBytes int64
	calls    int
}

func (c *fakeCoordinator) SpaceUsage(context.Context, uint32) (*volleyv1.GetSpaceUsageResponse, error) {
	c.calls++
	usage := &volleyv1.GetSpaceUsageResponse{}
	for _, j := range c.jobs {
		usage.Jobs = append(usage.Jobs, &volleyv1.JobSpace{JobId: j.GetId(), TotalBytes: c.jobBytes})
	}
	return usage, nil
}

func (c *fakeCoordinator) List(context.Context, *volleyv1.ListJobsRequest) iter.Seq2[*volleyv1.Job, error] {
	return func(yield func(*volleyv1.Job, error) bool) {
		for _, j := range c.jobs {
			if !yield(j, nil) {
				return
			}
		}
	}
}

func (c *fakeCoordinator) Describe(_ context.Context, _ bool, ids ...string) (found []*volleyv1.JobDetail, _ error) {
	for _, j := range c.jobs {
		if slices.Contains(ids, j.GetId()) {
			found = append(found, &volleyv1.JobDetail{Job: j})
		}
	}
	return found, nil
}

func TestCheck(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	content := make([]byte, folderBytes)
	_, _ = rand.Read(content) // it never fails
	if err := os.WriteFile(filepath.Join(dir, "model"), content, 0o600); err != nil {
		t.Fatal(err)
	}
	const ended = volleyv1.JobState_JOB_STATE_SUCCEEDED
	c := &fakeCoordinator{jobBytes: 8000, jobs: []*volleyv1.Job{
		{Id: "1", State: ended},
		{Id: "2", State: ended},
		{Id: "3", State: ended, Pinned: true},
		{Id: "4", State: ended, AgesAt: 1},
		{Id: "5", State: volleyv1.JobState_JOB_STATE_RUNNING},
	}}
	check := func(when string, freeBytes int64, want Usage, isMuch bool, calls int) {
		t.Helper()
		got, err := checkWithFree(t.Context(), c, dir, freeBytes)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Fatalf("%s: %v\n%s", when, err, diff)
		}
		if got.IsMuch() != isMuch || c.calls != calls {
			t.Fatalf("%s: IsMuch is %v after %d measurements of jobs, want %v after %d", when, got.IsMuch(), c.calls, isMuch, calls)
		}
	}
	both := []string{"1", "2"}
	check("on a large disk", 1_000_000, Usage{FreeBytes: 1_000_000}, false, 0)
	check("after a small change", 950_000, Usage{FreeBytes: 1_000_000}, false, 0)
	check("the folder takes much, but not these jobs", 60_000, Usage{16_000, 60_000, both}, false, 1)
	check("these jobs take much", 30_000, Usage{16_000, 30_000, both}, true, 2)
	check("at the next run", 29_000, Usage{16_000, 30_000, both}, true, 2)
	c.jobs = c.jobs[1:]
	check("after rm", 30_000, Usage{8000, 30_000, []string{"2"}}, false, 3)

	if err := os.WriteFile(filepath.Join(dir, fileName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.jobBytes = 1 << 30
	check("with a damaged file and a store elsewhere", 30_000, Usage{folderBytes, 30_000, []string{"2"}}, true, 4)
}

func TestOnlyMuchIsAWarning(t *testing.T) {
	t.Parallel()
	findingtest.WantKind(t, finding.KeptJobsFillDisk, Usage{Bytes: 4, FreeBytes: 9}.Warning("dir"))
	if f := (Usage{Bytes: 3, FreeBytes: 9}).Warning("dir"); f != nil {
		t.Errorf("got %v", f)
	}
}
