// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/coordinator/state"
)

// Times are in milliseconds.
const (
	// longestUserPause is how soon a repaired node gets a user's waiting jobs again at the latest.
	longestUserPause = 10 * 60_000
	// verdictWait is how long after the first failure a busy host has to show that it does better. A broken node fails
	// jobs faster than any ends elsewhere.
	verdictWait = 5_000
	// siblingGap is how much earlier a job of the same loop of submits may have come.
	siblingGap = 10_000
)

// failsJobsOfUser reports whether the last jobs of the job's user have all failed on the worker, and nothing says that
// this one is different.
func failsJobsOfUser(s *state.State, j *state.Job, w *state.Worker) bool {
	return w.OutcomesOfUser(j.User).IsSuspect() && !j.OutcomesOn(s.Launches().HostOf(w)).HasSucceeded
}

// findAvoidanceOfUser keeps a job from finding out by itself what the user's other jobs have found. After a pause the worker
// gets one task as a trial, whose success ends the matter.
func findAvoidanceOfUser(s *state.State, j *state.Job, w *state.Worker, now int64) avoidance {
	if !failsJobsOfUser(s, j, w) {
		return avoidNothing
	}
	here := w.OutcomesOfUser(j.User)
	trialAt := here.LastAt + userPause(here, j.Created)
	switch {
	case now >= trialAt+leastPause, !hasBetterHostForUser(s, j, w, now):
		return avoidNothing
	case now < trialAt, runsJobOfUser(s, w, j.User):
		return avoidAll
	}
	return avoidAllButOne
}

// userPause is short for a job that was submitted after the last failure, since the user may have mended the cause.
func userPause(here state.HostOutcomes, submitted int64) int64 {
	if submitted > here.LastAt {
		return leastPause
	}
	return min(max(leastPause, pauseFactor*(here.LastAt-here.FailingSince)), longestUserPause)
}

// hasBetterHostForUser reports whether another host is worth waiting for. One that is only busy counts for verdictWait, and
// only while a single host fails: if several do, the jobs are the likelier cause.
func hasBetterHostForUser(s *state.State, j *state.Job, failing *state.Worker, now int64) bool {
	than := s.Launches().HostOf(failing)
	failingSince := failing.OutcomesOfUser(j.User).FailingSince
	needs := needsOfJob(s, j)
	var hasUntried, failsElsewhere bool
	visits := 0
	for _, w := range s.Workers() {
		if w.Status != state.NodeReady || !needs.fitsOn(w) || !s.Quotas().AllowsWorker(j, j.Shape, w) {
			continue
		}
		switch {
		case !isBetterHost(s, j, w, than):
			failsElsewhere = failsElsewhere || (failsJobsOfUser(s, j, w) && s.Launches().HostOf(w) != than)
		case fits(w.Room(), j.Shape) > 0, doesWellForUser(s, j, w, min(j.Created, failingSince)):
			return true
		default:
			hasUntried = true
		}
		visits++
		if visits == maxIdleVisits {
			break
		}
	}
	return hasUntried && !failsElsewhere && now < failingSince+verdictWait
}

// doesWellForUser reports whether a task of the job's user has succeeded on the worker since a time, or a sibling of the job
// runs there. What is older says nothing about the jobs that fail now.
func doesWellForUser(s *state.State, j *state.Job, w *state.Worker, since int64) bool {
	if o := w.OutcomesOfUser(j.User); o.HasSucceeded && o.LastAt >= since {
		return true
	}
	return slices.ContainsFunc(w.Leases(), func(id uint64) bool {
		other := s.Job(s.Lease(id).Job)
		return other.User == j.User && other.Created >= since-siblingGap && differOnlyInNumbers(other, j)
	})
}

// differOnlyInNumbers reports whether two jobs run the same, but for a seed, say.
func differOnlyInNumbers(a, b *state.Job) bool {
	isAlike := func(x, y string) bool {
		return x == y || slices.Equal(strings.FieldsFunc(x, unicode.IsDigit), strings.FieldsFunc(y, unicode.IsDigit))
	}
	return isAlike(a.Spec.GetName(), b.Spec.GetName()) && isAlike(a.Spec.GetRun(), b.Spec.GetRun()) &&
		slices.EqualFunc(a.Spec.GetCommand(), b.Spec.GetCommand(), isAlike)
}

func runsJobOfUser(s *state.State, w *state.Worker, user string) bool {
	return slices.ContainsFunc(w.Leases(), func(id uint64) bool { return s.Job(s.Lease(id).Job).User == user })
}

// takeBackFromFailingWorkers asks for the tasks that would only fail in their turn: those of a user whose home the worker has
// lost, and the jobs that are queued behind a user's failing ones. It is called in full plans.
func takeBackFromFailingWorkers(r *round) {
	for _, num := range r.dirty {
		w := r.s.Worker(num)
		if !w.MayFailUsers() {
			continue
		}
		for _, id := range slices.Backward(slices.Clone(w.Leases())) {
			l := r.s.Lease(id)
			j := r.s.Job(l.Job)
			isAvoided := j.Queued() && findAvoidanceOfUser(r.s, j, w, r.now()) != avoidNothing
			if j.MultiNode() == nil && (isAvoided || j.Place.LacksHome(w)) {
				takeBackUnstarted(l, math.MaxUint64, r.emit)
			}
		}
	}
}
