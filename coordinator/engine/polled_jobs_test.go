// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// poll returns the state of job 1 in its copy, or "view" if it has to take one.
func (r *rig) poll() string {
	if jobs, ok := r.core.polled.read([]uint64{1}); ok {
		return jobs[0].State().String()[len("JOB_STATE_"):]
	}
	r.core.Read(func(*state.State) { r.core.briefJobs([]uint64{1}) }, func(error) {})
	return "view"
}

func (r *rig) wantPolls(when string, want ...string) {
	r.t.Helper()
	for n, w := range want {
		if got := r.poll(); got != w {
			r.t.Fatalf("%s: poll %d gives %s, want %s", when, n, got, w)
		}
	}
}

// polledRig has a job that waits, and is polled.
func polledRig(t *testing.T, o Options) *rig {
	t.Helper()
	r := newRig(t, o)
	r.do(submit("a"))
	r.commit()
	r.wantPolls("at first", "view", "view", "RUNNABLE")
	return r
}

func TestPollsSeeWhatIsDurable(t *testing.T) {
	t.Parallel()
	r := polledRig(t, Options{})
	inReply := ""
	r.core.Do(r.wall(), cancel(1), func(state.Result, error) { inReply = r.poll() })
	r.wantPolls("in the open batch", "RUNNABLE")
	r.pump()
	r.do(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1}}})
	r.pump()
	r.now = r.now.Add(time.Second)
	r.wantPolls("with two batches in flight", "RUNNABLE")
	r.mem.Commit(1)
	r.pump()
	if inReply != "FAILED" {
		t.Errorf("who has cancelled it sees %s", inReply)
	}
	r.wantPolls("before the rerun is durable", "FAILED")
	r.commit()
	r.wantPolls("after it", "RUNNABLE")
	r.do(cancel(1))
	r.do(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{1}}}})
	r.commit()
	r.wantPolls("when it is purged", "view")
}

// TestFirstCopyWaitsForItsBatch: polls begin while the job itself may still be lost.
func TestFirstCopyWaitsForItsBatch(t *testing.T) {
	t.Parallel()
	for _, proposed := range []bool{false, true} {
		r := newRig(t, Options{})
		if r.do(submit("a")); proposed {
			r.pump()
		}
		r.wantPolls("before the submit is durable", "view", "view", "view")
		r.do(cancel(1))
		r.commit()
		r.wantPolls("after it", "FAILED")
	}
}

func TestCopiesAreDropped(t *testing.T) {
	t.Parallel()
	r := polledRig(t, Options{})
	r.do(cancel(1))
	r.pump()
	r.do(hello("n"))
	r.mem.Commit(1)
	r.pump()
	r.wantPolls("when a node may have a new name", "view", "view", "view")
	r.commit()
	r.wantPolls("later", "FAILED")
	r.now = r.now.Add(pollMemory + time.Second)
	if r.core.Tick(r.wall()); len(r.core.polled.byID) > 0 {
		t.Error("a job that nobody polls is still copied")
	}
}

func TestPollsInACluster(t *testing.T) {
	t.Parallel()
	paused := false
	r := polledRig(t, Options{ConfirmReads: func() bool { return paused }})
	r.do(submit("b"))
	r.pump()
	r.now = r.now.Add(leadershipLease - 1)
	r.pump()
	r.wantPolls("soon after a majority has answered", "RUNNABLE")
	r.now = r.now.Add(1)
	r.wantPolls("when none answers", "view")
	r.do(submit("c"))
	r.pump()
	r.mem.Commit(1)
	r.pump()
	r.wantPolls("with votes that may be old", "view")
	r.commit()
	r.wantPolls("with nothing in flight", "RUNNABLE")
	paused = true
	r.wantPolls("after a pause", "view")
	paused = false
	r.mem.Depose(0)
	if err := r.tryPump(); !errors.Is(err, ErrNotLeader) {
		t.Fatal(err)
	}
	r.wantPolls("when it is deposed", "view", "view", "view")
}

// TestViewJobsWhileTheDiskHangs: a view would wait, see TestEngineStalls.
func TestViewJobsWhileTheDiskHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, mem, stop := start(t, true)
		poll := func() (s volleyv1.JobState, err error) {
			err = e.ViewJobs(t.Context(), []uint64{1}, func(jobs []*state.BriefJob) { s = jobs[0].State() })
			return s, err
		}
		go func() { _, _ = e.Do(t.Context(), submit("a")) }()
		for synctest.Wait(); mem.Held() > 0; synctest.Wait() {
			mem.Commit(-1)
		}
		_, _ = poll()
		_, _ = poll()
		go func() { _, _ = e.Do(t.Context(), cancel(1)) }()
		synctest.Wait()
		begin := time.Now()
		if s, err := poll(); err != nil || s != volleyv1.JobState_JOB_STATE_RUNNABLE || time.Since(begin) > 0 {
			t.Errorf("after %v: %v, %v", time.Since(begin), s, err)
		}
		_ = stop()
		if _, err := poll(); !errors.Is(err, ErrStopped) {
			t.Errorf("when the engine has stopped: %v", err)
		}
	})
}

// TestPollsBesideChanges: polls read copies while the engine writes to the job, and see what was acknowledged.
func TestPollsBesideChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, _, stop := start(t, false)
		poll := func() (s volleyv1.JobState) {
			if err := e.ViewJobs(t.Context(), []uint64{1}, func(jobs []*state.BriefJob) {
				jobs[0].DescribeTask(0)
				s = jobs[0].Proto().GetState()
			}); err != nil {
				t.Error(err)
			}
			return s
		}
		change := func(entry *journalv1.Entry, want volleyv1.JobState) {
			if _, err := e.Do(t.Context(), entry); err != nil || poll() != want {
				t.Errorf("after %v: %v, %v", entry, poll(), err)
			}
		}
		change(submit("a"), volleyv1.JobState_JOB_STATE_RUNNABLE)
		var pollers sync.WaitGroup
		for range 50 {
			pollers.Go(func() {
				for range 20 {
					poll()
				}
			})
			change(cancel(1), volleyv1.JobState_JOB_STATE_FAILED)
			change(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1}}}, volleyv1.JobState_JOB_STATE_RUNNABLE)
		}
		pollers.Wait()
		_ = stop()
	})
}
