// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// queuedArrays is a cluster that knows the tasks of fitSpec to take 1 ms, so that an array takes 20.
type queuedArrays struct{ smallArrays }

func newQueuedArrays(t *testing.T) queuedArrays {
	t.Helper()
	c := queuedArrays{newSmallArrays(t, minShortJobs, time.Millisecond)}
	c.p.EnablePrefetch()
	return c
}

func (c queuedArrays) submitAs(user string, size uint64, spec *volleyv1.JobSpec) uint64 {
	c.t.Helper()
	return c.must(&journalv1.Entry{TimeMs: c.now, Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: true, User: user, Spec: spec}}}).Job
}

// submitForUsers submits arrays of the users in turn, and returns their ids.
func (c queuedArrays) submitForUsers(users, arrays int) (ids []uint64) {
	c.t.Helper()
	for n := range arrays {
		ids = append(ids, c.submitAs(fmt.Sprint("u", n%users), smallArrayTasks, fitSpec()))
	}
	return ids
}

// runHolder ends all tasks of the lease that has the slot of node "a", and returns its job.
func (c queuedArrays) runHolder() uint64 {
	c.t.Helper()
	l := c.lease()
	first, _ := l.First()
	c.finish("a", l.ID, first, l.Remaining(), time.Millisecond)
	return l.Job
}

// askedBack counts the queued leases of node "a" that were asked back whole.
func (c queuedArrays) askedBack() (n int) {
	for _, l := range c.leases("a", true) {
		n += b2i(l.AskedBack() == l.Remaining())
	}
	return n
}

// TestArraysRunInOrderWithoutRoundTrips: one user's arrays, and those of users who are level, start by age.
func TestArraysRunInOrderWithoutRoundTrips(t *testing.T) {
	t.Parallel()
	for _, users := range []int{1, 100} {
		c := newQueuedArrays(t)
		want, plans := c.submitForUsers(users, 100), 0
		var got []uint64
		for ; c.st.LiveJobs() > 0; plans++ {
			c.plan(false)
			for len(c.st.WorkerByNode("a").Leases()) > 0 {
				if holder := c.lease(); holder.Account().Held(state.CPUUse) != 1000 || c.st.Held(state.CPUUse) != 1000 {
					t.Fatalf("the owner of lease %d is not alone charged with the slot", holder.ID)
				}
				got = append(got, c.runHolder())
			}
		}
		if got = slices.Compact(got); !slices.Equal(got, want) || plans > 30 {
			t.Errorf("%d users: %d round trips ran the jobs %v", users, plans, got)
		}
	}
}

func TestWhichArraysAreQueued(t *testing.T) {
	t.Parallel()
	quota := &journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: &volleyv1.Quota{Subject: state.UserSubject("u1").Proto(), Tasks: proto.Uint64(5)}}}
	for name, tt := range map[string]struct {
		users, arrays int
		size          uint64
		cpus          int64
		change        func(*volleyv1.JobSpec)
		before        *journalv1.Entry
		want          int
	}{
		"half a backlog":              {users: 1, want: 5},
		"of other users":              {users: 30, want: 5},
		"the last few":                {users: 1, arrays: 3, want: 1},
		"under a quota":               {users: 1, before: quota, want: 5},
		"other users under a quota":   {users: 30, before: quota},
		"other users with more work":  {users: 30, size: 1000},
		"a part, with one slot":       {users: 1, size: 1000, want: 1},
		"a part, with many slots":     {users: 1, size: 1000, cpus: 2},
		"an unknown program":          {users: 1, change: func(s *volleyv1.JobSpec) { s.Command[1] = "train.py" }},
		"a concurrency":               {users: 1, change: func(s *volleyv1.JobSpec) { s.Concurrency = 1 }},
		"other users with other room": {users: 30, change: func(s *volleyv1.JobSpec) { s.Queue = "other" }},
	} {
		t.Run(name, func(t *testing.T) {
			c := newQueuedArrays(t)
			c.connect("a", max(tt.cpus, 1), 2)
			if tt.before != nil {
				c.must(tt.before)
			}
			c.submitAs("u0", smallArrayTasks, fitSpec())
			if tt.arrays == 0 {
				tt.arrays = 30
			}
			for n := 1; n < tt.arrays; n++ {
				spec := fitSpec()
				if tt.change != nil {
					tt.change(spec)
				}
				c.submitAs(fmt.Sprint("u", n%tt.users), max(tt.size, smallArrayTasks), spec)
			}
			c.plan(false)
			c.wantQueued("a", tt.want)
		})
	}
}

func TestQueuedArraysAreTakenBack(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		users  int
		happen func(queuedArrays)
		want   int
	}{
		"not without a reason": {30, func(queuedArrays) {}, 0},
		"not for a user who is level": {30, func(c queuedArrays) {
			c.submitAs("new", 2, fitSpec())
		}, 0},
		"for a user who is behind": {1, func(c queuedArrays) {
			c.now += 60_000
			c.submitAs("new", 2, fitSpec())
		}, 5},
		"for a higher priority": {1, func(c queuedArrays) {
			c.submitAs("u0", 2, &volleyv1.JobSpec{Name: "j", Priority: 1})
		}, 5},
		"for a higher tier": {30, func(c queuedArrays) {
			c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "urgent", Tier: 1}}}})
			c.submitAs("new", 2, &volleyv1.JobSpec{Name: "j", Queue: "urgent"})
		}, 5},
		"for a new quota": {30, func(c queuedArrays) {
			c.must(&journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: &volleyv1.Quota{Subject: state.UserSubject("u1").Proto(), Tasks: proto.Uint64(0)}}})
		}, 5},
		"for idle slots": {30, func(c queuedArrays) {
			c.finish("a", c.lease().ID, 0, smallArrayTasks-1, time.Millisecond)
			c.connect("b", 1000, 1)
		}, 3},
		"behind long tasks": {30, func(c queuedArrays) {
			c.finish("a", c.lease().ID, 0, 1, time.Second)
		}, 5},
		"behind a task that does not end": {30, func(c queuedArrays) {
			for range guessLastsPlans {
				c.plan(true)
			}
		}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			c := newQueuedArrays(t)
			c.submitForUsers(tt.users, 30)
			c.plan(false)
			tt.happen(c)
			if c.plan(false); c.askedBack() != tt.want {
				t.Errorf("%d of %d queued leases were asked back, want %d", c.askedBack(), len(c.leases("a", true)), tt.want)
			}
		})
	}
}

// TestQueuedArrayIsABacklog: users see its tasks as they see a backlog, it survives a snapshot, and no lease of its slot
// gets more tasks.
func TestQueuedArrayIsABacklog(t *testing.T) {
	t.Parallel()
	c := newQueuedArrays(t)
	c.submitForUsers(30, 30)
	c.plan(false)
	holder, next := c.lease(), c.leases("a", true)[0]
	if j := c.st.Job(next.Job); j.State() != volleyv1.JobState_JOB_STATE_STARTING || j.Counts().GetStarting() != smallArrayTasks || j.Slots() != 0 {
		t.Errorf("the job is %v with %v and %d slots", j.State(), j.Counts(), j.Slots())
	}
	c.report("a", &volleyv1.LeaseReport{LeaseId: holder.ID, Returned: holder.Unstarted(1).AppendPacked(nil)})
	more := &journalv1.Grant{NodeId: "a", Job: holder.Job, LeaseId: holder.ID, Attempt: 1, Parallel: 1, Runs: []uint64{smallArrayTasks - 1, 1}}
	if _, _, err := c.st.Apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: more}}); err == nil {
		t.Error("a lease was topped up although the worker may have passed its slot on")
	}
	var snapshot bytes.Buffer
	if err := c.st.Freeze().Write(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored, err := state.Read(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	c.st = restored
	c.runHolder()
	if l := c.lease(); l.ID != next.ID || l.Slots() != 1 || l.Unstarted(math.MaxUint64).Len() != smallArrayTasks {
		t.Errorf("lease %d has the slot, want %d", l.ID, next.ID)
	}
	last := c.leases("a", true)[0]
	c.report("a", &volleyv1.LeaseReport{LeaseId: last.ID, Returned: last.Unstarted(smallArrayTasks - 1).AppendPacked(nil)})
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: last.Job}}})
	if c.runHolder(); slices.Contains(c.st.GrantedJobs(), last.Job) {
		t.Error("a job whose last task has got a slot is listed as having a backlog")
	}
}
