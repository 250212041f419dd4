// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// longestDiskPauseMS is for how long one full disk restrains the job that has filled it. Nobody may come to free it, so
// the wait must end; this lasts through a night.
const longestDiskPauseMS = 12 * 3600_000

// judgeDiskFillers chooses the one disk that each job which workers have named may fill, and takes back what the job
// holds beyond its limit on the others. It begins a round, and does nothing while no job is named.
func judgeDiskFillers(r *round) {
	disks := r.s.Disks()
	hasNews := disks.TakeNews()
	isFull := func(num uint32) bool { return r.s.Worker(num).HasFullDisk() }
	hasResults := len(disks.Filled) > 0 && slices.ContainsFunc(r.dirty, isFull) // a task may have failed there
	if !hasNews && !r.all && !hasResults {
		return
	}
	disks.Filled = nil
	for _, f := range disks.Fillers() {
		j := r.s.Job(f.GetJob())
		if !mayBeRestrained(j) || !stillCounts(f, r.now()) {
			continue
		}
		if disks.Filled == nil {
			disks.Filled = map[uint64]state.FilledDisk{}
		}
		chosen, ok := disks.Filled[j.ID]
		isSecondFull := ok && f.Worker.HasFullDisk() && chosen.Worker.HasFullDisk()
		if !ok || goesBefore(r.s, j, f, chosen) {
			chosen = f
		}
		chosen.IsRunaway = isSecondFull || chosen.IsRunaway || hasOnlyFailedOnFullDisk(r.s, j, chosen)
		disks.Filled[j.ID] = chosen
	}
	for _, id := range slices.Sorted(maps.Keys(disks.Filled)) {
		j := r.s.Job(id)
		f := disks.Filled[id]
		f.RestFits = fitsDisks(r.s, j, f)
		f.IsPaused = isBarredEverywhere(r.s, j, f)
		if !f.Worker.HasFullDisk() && (f.RestFits || f.IsPaused) { // only a full disk may pause a job
			delete(disks.Filled, id)
			continue
		}
		disks.Filled[id] = f
		for _, lease := range j.Leases() {
			l := r.s.Lease(lease)
			if limit := taskLimitOfDisk(r.s, j, f, r.s.Worker(l.Worker)); l.Remaining() > limit {
				takeBackUnstarted(l, l.Remaining()-limit, r.emit)
			}
		}
	}
}

// stillCounts leaves out launched workers: a wait for one costs money, and its pool can bring more disks.
func stillCounts(f state.FilledDisk, now int64) bool {
	hasExpired := f.Worker.HasFullDisk() && now-f.Since >= longestDiskPauseMS
	return !f.Worker.IsLaunched() && !hasExpired
}

// goesBefore chooses among the disks of one job the one that was filled last, or else the first whose node other jobs
// have not taken.
func goesBefore(s *state.State, j *state.Job, f, other state.FilledDisk) bool {
	if other.Worker.HasFullDisk() {
		return f.Worker.HasFullDisk() && f.Since > other.Since
	}
	hasSlot := func(w *state.Worker) bool { return tasksHeldOn(s, j, w) > 0 || fits(w.Room(), j.Shape) > 0 }
	return f.Worker.HasFullDisk() || (hasSlot(f.Worker) && !hasSlot(other.Worker))
}

func hasOnlyFailedOnFullDisk(s *state.State, j *state.Job, f state.FilledDisk) bool {
	there := j.OutcomesOn(s.Launches().HostOf(f.Worker))
	return f.Worker.HasFullDisk() && there.Failures > 0 && !there.HasSucceeded
}

// mayBeRestrained leaves out multi-node jobs: they have no further tasks, and their attempts are bounded. j may be nil.
func mayBeRestrained(j *state.Job) bool {
	return j != nil && j.Live() && j.MultiNode() == nil
}

// fitsDisks reports whether the tasks that have not ended are expected to fill no further disk.
func fitsDisks(s *state.State, j *state.Job, f state.FilledDisk) bool {
	needs := needsOfJob(s, j)
	left := tasksLeftOf(j)
	for _, w := range s.Workers() {
		if canStartTasks(w) && needs.fitsOn(w) {
			left -= min(tasksFittingDisk(s, j, f, w), left)
		}
	}
	return left == 0
}

// isBarredEverywhere is false if no node with space could run the job at all: then its tasks wait where they are.
func isBarredEverywhere(s *state.State, j *state.Job, f state.FilledDisk) (isBarred bool) {
	needs := needsOfJob(s, j)
	for _, w := range s.Workers() {
		if !canStartTasks(w) || !needs.fitsOn(w) {
			continue
		}
		if taskLimitOfDisk(s, j, f, w) > 0 {
			return false
		}
		isBarred = true
	}
	return isBarred
}

func tasksLeftOf(j *state.Job) uint64 {
	counts := j.Counts()
	return j.Size - counts.GetSucceeded() - counts.GetFailed()
}

// tasksFittingDisk returns for how many tasks a worker has room, if each writes the mean of those on the filled disk. If
// they have failed there, they wanted more, and count twice. A worker that has not told its room has none.
func tasksFittingDisk(s *state.State, j *state.Job, f state.FilledDisk, w *state.Worker) uint64 {
	room := w.DiskRoom().GetBytes()
	held := f.GetBytes()
	if f.GetInodes() > 0 {
		room = w.DiskRoom().GetInodes()
		held = f.GetInodes()
	}
	// Tasks that have left little on other nodes lower the mean.
	tasks := max(f.GetTasks(), j.Counts().GetSucceeded()/uint64(max(len(s.Workers()), 1)), 1)
	each := max(uint64(max(held, 0))/tasks, 1)
	if hasOnlyFailedOnFullDisk(s, j, f) {
		each *= 2
	}
	return uint64(max(room, 0)) / each
}

// taskLimitOfDisk returns how many tasks of a job that may fill f a worker may hold at a time. The mean sets only the
// pace, so that one wave of tasks does not fill the disk. To bar a node takes a fact: the job has taken half of its
// room, or is a runaway.
func taskLimitOfDisk(s *state.State, j *state.Job, f state.FilledDisk, w *state.Worker) uint64 {
	if f.IsPaused {
		return 0
	}
	if w == f.Worker || w.HasFullDisk() || w.IsLaunched() {
		return math.MaxUint64
	}
	hasTakenHalf := slices.ContainsFunc(w.DiskRoom().GetFillers(), func(named *volleyv1.DiskFiller) bool { return named.GetJob() == j.ID })
	limit := tasksFittingDisk(s, j, f, w)
	switch {
	case f.RestFits:
	case hasTakenHalf:
		return 0
	default:
		limit /= 2
	}
	if hasTakenHalf || f.IsRunaway {
		return limit
	}
	return max(limit, 1)
}

// tasksAllowedByDisk returns how many more tasks of the job the worker may get.
func tasksAllowedByDisk(s *state.State, j *state.Job, w *state.Worker) uint64 {
	f, hasFilled := s.Disks().Filled[j.ID]
	if !hasFilled {
		return math.MaxUint64
	}
	limit := taskLimitOfDisk(s, j, f, w)
	if limit == math.MaxUint64 {
		return limit
	}
	return limit - min(tasksHeldOn(s, j, w), limit)
}

func tasksHeldOn(s *state.State, j *state.Job, w *state.Worker) (tasks uint64) {
	for _, id := range w.Leases() {
		if l := s.Lease(id); l.Job == j.ID {
			tasks += l.Remaining()
		}
	}
	return tasks
}

// explainDiskPause explains that a job is paused, and reports whether it is. now is in Unix milliseconds.
func explainDiskPause(s *state.State, j *state.Job, waits string, now int64, r *volleyv1.ExplainJobResponse) bool {
	f := s.Disks().Filled[j.ID]
	if !f.IsPaused {
		return false
	}
	held := render.Bytes(f.GetBytes())
	host := s.Launches().HostOf(f.Worker)
	if f.GetInodes() > 0 {
		held = plural(uint64(f.GetInodes()), "file")
	}
	r.Tier = volleyv1.WaitTier_WAIT_TIER_LIMIT
	others := "has taken half of the room on each other node"
	if f.IsRunaway {
		others = "its tasks would fill the other nodes too"
	}
	r.Reason = fmt.Sprintf("%s: the job has filled the disk of %s, with %s from %s, and %s", waits, host, held, plural(f.GetTasks(), "task"), others)
	r.Remedy = fmt.Sprintf("free space on %s (see `volley du`), or cancel the job, `volley rm` it, and have its tasks leave less behind; "+
		"it goes on by itself when there is room, or else in %s", host, formatDuration(max(f.Since+longestDiskPauseMS-now, 0)))
	return true
}
