// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxExplainedTasks is how many waiting tasks, and how many leases, are looked at for preemptions.
const maxExplainedTasks = 4096

// explainPreemption adds to a reason what preemption has done to a job or one task, and what it does for it.
func explainPreemption(s *state.State, j *state.Job, task *uint64, h Hints, r *volleyv1.ExplainJobResponse) {
	now := max(h.Now, s.Now())
	if tasks, _ := s.Preemptions().Totals(); tasks > 0 && !j.Terminal() {
		r.Reason += beingStopped(s, j, task, now) + wasStopped(s, j, task)
	}
	if task != nil && r.GetState() != volleyv1.JobState_JOB_STATE_RUNNABLE || j.Ready() == 0 {
		return
	}
	if kept := s.Preemptions().KeptFor(j.ID); len(kept) > 0 {
		r.Reason += "; " + stopsUnderWay(s, j, kept, now)
		r.Remedy = ""
		return
	}
	queue := s.Queue(j.Spec.GetQueue())
	wait := r.GetTier()
	atQuota := wait == volleyv1.WaitTier_WAIT_TIER_LIMIT && s.Preemptions().QuotaLeft(j) == 0
	switch {
	case !atQuota && wait != volleyv1.WaitTier_WAIT_TIER_CAPACITY && wait != volleyv1.WaitTier_WAIT_TIER_PRIORITY && wait != volleyv1.WaitTier_WAIT_TIER_DISPATCHING:
	case queue.GetTier() > 0 && queue.GetNoPreempt():
		r.Reason += "; queue " + queue.GetName() + " preempts nothing"
	case queue.GetNoPreempt() || tasksToPreemptFor(s, j, queue.GetTier() > 0) == 0:
	default:
		explainSearch(s, j, now, r)
	}
}

// beingStopped tells of the tasks that are saving their work before they make way.
func beingStopped(s *state.State, j *state.Job, task *uint64, now int64) string {
	var stopping []*state.Lease
	n, whom := uint64(0), ""
	leases := j.Leases()
	for _, id := range leases[:min(len(leases), maxExplainedTasks)] {
		for t := range s.TasksOf(s.Lease(id)) {
			if text := s.Preemptions().StoppingFor(t); text != "" && (task == nil || *task == t.Index) {
				n, whom = n+1, text
				stopping = append(stopping, t.Lease)
			}
		}
	}
	switch {
	case n == 0:
		return ""
	case task != nil || !j.Array || j.MultiNode() != nil:
		return "; it is being preempted for " + whom + formatGraceLeft(s, stopping, now)
	}
	return fmt.Sprintf("; %s %s being preempted for %s", plural(n, "task"), verb(n, "is", "are"), whom) + formatGraceLeft(s, stopping, now)
}

// wasStopped tells of the tasks that wait because they were preempted. They are the first that are ready.
func wasStopped(s *state.State, j *state.Job, task *uint64) string {
	var n, fromCheckpoint uint64
	var sum state.Preemption
	count := func(i uint64) {
		if last, ok := s.Preemptions().Last(j, i); ok {
			n, fromCheckpoint = n+1, fromCheckpoint+uint64(b2i(last.Checkpoint))
			sum.For, sum.RepeatedMS = last.For, sum.RepeatedMS+last.RepeatedMS
			sum.Records = sum.Records || last.Records
		}
	}
	switch {
	case task != nil:
		count(*task)
	case j.MultiNode() != nil:
		count(0) // all ranks go on from the same checkpoint
	default:
		for _, run := range s.Preemptions().FirstReady(j, maxExplainedTasks) {
			for i := run.First; i < run.End(); i++ {
				count(i)
			}
		}
	}
	if n == 0 {
		return ""
	}
	who := "it was"
	if task == nil && j.Array && j.MultiNode() == nil {
		who = plural(n, "task") + " " + verb(n, "was", "were")
	}
	how := verb(n, "goes on from its checkpoint", "go on from their checkpoints")
	switch {
	case fromCheckpoint == 0 && sum.Records:
		how = verb(n, "goes on", "go on") + " with the records that are not done"
	case fromCheckpoint == 0:
		how = verb(n, "starts over", "start over")
	case fromCheckpoint < n:
		how = fmt.Sprintf("%d of them %s from a checkpoint", fromCheckpoint, verb(fromCheckpoint, "goes on", "go on"))
	}
	return fmt.Sprintf("; %s preempted for %s and %s: %s of work is done again", who, sum.For, how, (time.Duration(sum.RepeatedMS) * time.Millisecond).Round(time.Second))
}

// stopsUnderWay tells what is being stopped on the workers that keep room for a job.
func stopsUnderWay(s *state.State, j *state.Job, kept []state.KeptRoom, now int64) string {
	var stopping []*state.Lease
	var slots uint64
	var jobs []uint64
	for _, k := range kept {
		for _, id := range s.Worker(k.Worker).Leases() {
			l := s.Lease(id)
			if staying, _ := stayingSlots(s, l); staying < l.Charged() {
				slots += l.Charged() - staying
				jobs = append(jobs, l.Job)
				stopping = append(stopping, l)
			}
		}
	}
	where := "node " + s.Worker(kept[0].Worker).Name()
	if len(kept) > 1 {
		where = plural(uint64(len(kept)), "node")
	}
	if slots == 0 && wantedTasks(s, j) > 0 && grantableTasks(s, j) == 0 {
		return "room is kept for it on " + where + ", and tasks that hold the quota are being preempted" + formatGraceLeft(s, preemptedLeases(s, j.ID), now)
	}
	if slots == 0 {
		return "room is kept for it on " + where
	}
	return fmt.Sprintf("room is kept for it on %s, where %s of %s %s being preempted", where, plural(slots, "task"), nameJobs(jobs), verb(slots, "is", "are")) +
		formatGraceLeft(s, stopping, now)
}

// preemptedLeases returns those with tasks that are being stopped for one of some jobs.
func preemptedLeases(s *state.State, jobs ...uint64) (leases []*state.Lease) {
	for _, w := range s.Workers() {
		for _, id := range w.Leases() {
			l := s.Lease(id)
			forJob, _ := s.Preemptions().LastStop(l)
			if staying, _ := stayingSlots(s, l); staying < l.Charged() && slices.Contains(jobs, forJob) {
				leases = append(leases, l)
			}
		}
	}
	return leases
}

// longestStopOf returns the milliseconds that a task may take to stop. Its last checkpoint has a grace of its own.
func longestStopOf(j *state.Job) int64 {
	if j.Spec.GetCheckpoint() != nil {
		return 2 * graceOf(j)
	}
	return graceOf(j)
}

// formatGraceLeft continues a sentence with how long the slowest of the leases may take to stop the tasks that it was
// told to. Where the time of that is unknown, it is the whole grace. now is in Unix milliseconds.
func formatGraceLeft(s *state.State, stopping []*state.Lease, now int64) string {
	left := int64(math.MinInt64)
	for _, l := range stopping {
		if _, running := stayingSlots(s, l); running < l.Running() { // those that have not started need none
			_, at := s.Preemptions().LastStop(l)
			left = max(left, longestStopOf(s.Job(l.Job))-(now-cmp.Or(at, now)))
		}
	}
	switch {
	case left == math.MinInt64:
		return ""
	case left < 1000:
		return ", which should end soon, since the `grace` is over"
	}
	return ", which may take another " + formatDuration(left) + " (see `grace`)"
}

// formatLongestGrace is formatGraceLeft for victims that have not been told to stop yet.
func formatLongestGrace(vs *victimSearch) string {
	longest := int64(0)
	for _, v := range vs.victims() {
		if v.kind != unstartedTask {
			longest = max(longest, longestStopOf(vs.s.Job(v.lease.Job)))
		}
	}
	if longest == 0 {
		return ""
	}
	return ", which may take " + formatDuration(longest) + " (see `grace`)"
}

// nameJobs names the first few of some jobs: "job 4", "jobs 4, 5, 9 and 2 more".
func nameJobs(jobs []uint64) string {
	const most = 3
	slices.Sort(jobs)
	jobs = slices.Compact(jobs)
	var names []string
	for _, id := range jobs[:min(len(jobs), most)] {
		names = append(names, strconv.FormatUint(id, 10))
	}
	text := verb(uint64(len(jobs)), "job ", "jobs ") + strings.Join(names, ", ")
	if len(jobs) > most {
		text += fmt.Sprintf(" and %d more", len(jobs)-most)
	}
	return text
}

func jobsOfVictims(vs *victimSearch) (jobs []uint64) {
	for _, v := range vs.victims() {
		jobs = append(jobs, v.lease.Job)
	}
	return jobs
}

// explainSearch tells what could be preempted for a job, or which bound forbids it. It repeats the
// preemptor's search, and lifts one bound after the other until that succeeds.
func explainSearch(s *state.State, j *state.Job, now int64, r *volleyv1.ExplainJobResponse) {
	tier := s.Queue(j.Spec.GetQueue()).GetTier()
	var pools []*poolUse
	if tier > 0 {
		pools = append(pools, nil)
	}
	atQuota := s.Preemptions().QuotaLeft(j) == 0
	if names := s.ShareSettings().Policy().GetReclaimPools(); len(names) > 0 && !atQuota {
		kind := j.Shape.UseKind()
		waiting := waitingFor(s, preemptingClasses(s, true), kind)
		for _, name := range names {
			if use := newPoolUse(s, name, kind, waiting); use.hasLessThanHalf(j.Owner()) {
				pools = append(pools, use)
			}
		}
	}
	if len(pools) == 0 {
		return
	}
	vs := &victimSearch{s: s, now: now, bounds: boundsOf(s), job: j, tier: tier, quotas: &quotaHolders{}, isOpen: func(*state.Worker) bool { return true }}
	needs := classNeeds{key: j.Class(), place: &j.Place, keepsOffDevices: j.Shape.GPU == 0 && s.KeepsOffDevices(j.Spec.GetQueue(), j.Shape, &j.Place)}
	vs.reserve = newComputeReserve(s, j, new(clusterCapacity))
	mayHost := func(w *state.Worker) bool { return vs.mayPreemptOn(needs, w) }
	found := func() bool {
		return slices.ContainsFunc(pools, func(use *poolUse) bool {
			vs.reclaim, vs.hasOffers = use, false
			return vs.propose(mayHost)
		})
	}
	if found() {
		switch jobs := jobsOfVictims(vs); {
		case len(jobs) == 0:
		case vs.reclaim == nil:
			r.Reason += "; tasks of " + nameJobs(jobs) + " can be preempted for it" + formatLongestGrace(vs)
		default:
			r.Reason += fmt.Sprintf("; tasks of %s are preempted for it once its owner has had less than half of an equal part for %s", nameJobs(jobs), formatDuration(reclaimAfterMS)) +
				formatLongestGrace(vs)
		}
		return
	}
	b := &vs.bounds
	for _, bound := range []struct {
		lift         func()
		reason, flag string
	}{
		{func() { b.minRunMS = 0 }, "the tasks that could make room have run for less than " + formatDuration(b.minRunMS), "--min-run"},
		{func() { b.budgets = nil }, "the work that may be lost in an hour is used up", "--lost-budget"},
		{func() { b.maxLostMS = math.MaxInt64 }, "the tasks that could make room would lose more than " + formatDuration(b.maxLostMS) + " of unsaved work", "--lose"},
	} {
		if bound.lift(); found() {
			r.Reason += "; nothing is preempted for it: " + bound.reason
			r.Remedy = "wait, or ask an operator for `volley cluster set " + bound.flag + "`"
			return
		}
	}
	if vs.mayLeaveLessThanHalf = true; pools[len(pools)-1] != nil && found() {
		r.Reason += "; nothing is reclaimed for it: stopping tasks of " + nameJobs(jobsOfVictims(vs)) +
			" would leave their owner with less than half of an equal part, who would then reclaim in turn"
		r.Remedy = "wait for them to end, or use a queue of a higher tier; `volley queue ls` shows the tiers and who may use them"
		return
	}
	if vs.reset(); atQuota && !vs.quotas.chooseVictims(vs) {
		r.Reason += "; preempting tasks of lower tiers would not free enough of the quota"
	} else if tier > 0 {
		r.Reason += "; preempting tasks of lower tiers would not make room for it"
	}
}
