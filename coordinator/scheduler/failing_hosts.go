// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Times are in milliseconds.
const (
	// retryWait is how long a retry waits for another host that has not shown yet that it takes the job's tasks.
	retryWait = 10_000
	// A suspect host gets nothing for pauseFactor times as long as it has been failing, and at least for leastPause.
	// Then it gets one task, and more once that has lasted for leastPause. It may be the tasks that were bad.
	leastPause  = 30_000
	pauseFactor = 4
	// maxPassedRetries bounds the search for a task that a host may have.
	maxPassedRetries = 1024
)

// avoidance is what a worker does not get of a job whose tasks have failed on its host. Each includes those before it.
type avoidance uint8

const (
	avoidNothing avoidance = iota
	// avoidOwnRetries: no task that has just failed there.
	avoidOwnRetries
	// avoidRetries: no task that has failed anywhere, and no backlog.
	avoidRetries
	// avoidAllButOne: one task, as a trial.
	avoidAllButOne
	avoidAll
)

// findAvoidance returns the strongest of the reasons to avoid the worker. now is in Unix milliseconds.
func findAvoidance(s *state.State, j *state.Job, w *state.Worker, now int64) avoidance {
	if avoidsFullDisk(s, j, w) || tasksAllowedByDisk(s, j, w) == 0 {
		return avoidAll
	}
	return max(findAvoidanceOfJob(s, j, w, now), findAvoidanceOfUser(s, j, w, now))
}

// findAvoidanceOfJob avoids a host only while another does better, so a job that fails everywhere is not held up. Every wait
// is bounded by retryWait, by a task of the job that runs elsewhere, or by a launch.
func findAvoidanceOfJob(s *state.State, j *state.Job, w *state.Worker, now int64) avoidance {
	host := s.Launches().HostOf(w)
	here := j.OutcomesOn(host)
	if here.Failures == 0 && (j.NextAttempt() <= 1 || !here.HasSucceeded) {
		return avoidNothing
	}
	isRecent := now-here.LastAt < retryWait
	hasRoom := hasBetterRoom(s, j, host, isRecent, now)
	if here.HasSucceeded && !here.IsSuspect() {
		if hasRoom {
			return avoidOwnRetries
		}
		return avoidNothing
	}
	awaitsRoom := (isRecent || here.Failures > 1) && runsOnBetterHost(s, j, host) // one failure may be chance
	if !hasRoom && !awaitsRoom && !awaitsOtherHost(s, j, w, now-here.FailingSince < retryWait) {
		return avoidNothing
	}
	trialAt := here.LastAt + max(leastPause, pauseFactor*(here.LastAt-here.FailingSince))
	switch {
	case !here.IsSuspect() || now >= trialAt+leastPause:
		return avoidRetries
	case now < trialAt || slices.ContainsFunc(w.Leases(), func(id uint64) bool { return s.Lease(id).Job == j.ID }):
		return avoidAll
	}
	return avoidAllButOne
}

// isBetterHost reports whether the worker is on another host, against which nothing speaks.
func isBetterHost(s *state.State, j *state.Job, w *state.Worker, than string) bool {
	host := s.Launches().HostOf(w)
	o := j.OutcomesOn(host)
	if failsJobsOfUser(s, j, w) || tasksAllowedByDisk(s, j, w) == 0 {
		return false
	}
	return host != than && w.Status == state.NodeReady && !w.HasFullDisk() && (o.Failures == 0 || o.HasSucceeded && !o.IsSuspect())
}

// hasBetterRoom reports whether a better host has room for a task. Without evenOld, the host must have just joined or ended a
// task of the job: room that stays unused is kept from the job for some other reason.
func hasBetterRoom(s *state.State, j *state.Job, than string, evenOld bool, now int64) (found bool) {
	visits := 0
	s.EachWithRoom(j.Shape, false, j.Shape.GPU == 0 && s.KeepsOffDevices(j.Spec.GetQueue(), j.Shape, &j.Place), func(w *state.Worker) bool {
		if isBetterHost(s, j, w, than) && j.Place.Matches(w) && fits(w.Room(), j.Shape) > 0 && !jobOutlivesWorker(s, j, w) {
			found = evenOld || now-max(w.Connected, j.OutcomesOn(s.Launches().HostOf(w)).LastAt) < retryWait
		}
		visits++
		return !found && visits < maxIdleVisits
	})
	return found
}

func runsOnBetterHost(s *state.State, j *state.Job, than string) bool {
	leases := j.Leases()
	return slices.ContainsFunc(leases[:min(len(leases), maxIdleVisits)], func(id uint64) bool {
		return isBetterHost(s, j, s.Worker(s.Lease(id).Worker), than)
	})
}

// awaitsOtherHost reports whether a host of the job's SSH pool that the job has not tried is starting, or with
// orUnused could be started. Tasks that fail at once would use up their attempts before it joins.
func awaitsOtherHost(s *state.State, j *state.Job, w *state.Worker, orUnused bool) bool {
	if !s.Launches().IsOnSSHHost(w) {
		return false
	}
	pool := w.Pool()
	if own := s.Pools().PoolOf(j); s.Pools().ShareWorkers(own, pool) {
		pool = own
	}
	isComing, isTried := map[string]bool{}, map[string]bool{}
	for _, l := range s.Launches().UsedByPool(pool) {
		switch host := l.GetOffer().GetName(); {
		case l.GetState() < volleyv1.LaunchState_LAUNCH_STATE_RUNNING:
			isComing[host] = true
		case !state.LaunchHasEnded(l), l.GetJoinedAt() == 0 && l.GetEndedAt() >= j.Created:
			isTried[host] = true
		}
	}
	return slices.ContainsFunc(s.Pools().Get(pool).Settings().GetProvider().GetSsh().GetHosts(), func(host string) bool {
		return !isTried[host] && j.OutcomesOn(host).Failures == 0 && (orUnused || isComing[host])
	})
}

// nextReady is Job.NextReady for the worker.
func (a avoidance) nextReady(j *state.Job, w *state.Worker, limit uint64) (runs []sharding.Run, attempt uint32) {
	switch a {
	case avoidNothing:
		return j.NextReady(limit)
	case avoidAll:
		return nil, 0
	}
	return j.NextReadyExcept(limit, maxPassedRetries, func(failedOn uint32) bool { return a >= avoidRetries || failedOn == w.Num })
}

// avoidsTask reports whether nextReady would pass over a ready task.
func (a avoidance) avoidsTask(j *state.Job, w *state.Worker, task uint64) bool {
	if a == avoidNothing || a == avoidAll {
		return a == avoidAll
	}
	failedOn, isRetry := j.FailedOn(task)
	return isRetry && (a >= avoidRetries || failedOn == w.Num)
}

// nextAttempt is Job.NextAttempt for the worker.
func (a avoidance) nextAttempt(j *state.Job, w *state.Worker) uint32 {
	if a == avoidNothing {
		return j.NextAttempt()
	}
	_, attempt := a.nextReady(j, w, 1)
	return attempt
}

// AvoidsWorker reports whether the worker gets none of the job's ready tasks now, because tasks have failed on its host
// or its disk is full. now is in Unix milliseconds.
func AvoidsWorker(s *state.State, j *state.Job, w *state.Worker, now int64) bool {
	a := findAvoidance(s, j, w, now)
	return a != avoidNothing && a.nextAttempt(j, w) == 0
}
