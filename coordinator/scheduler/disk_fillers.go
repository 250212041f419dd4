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

// longestDiskPauseMS is for how long one full disk restrains the job that has filled it. The job's further needs are a
// guess, so the wait must end; this lasts through a night.
const longestDiskPauseMS = 12 * 3600_000

// judgeDiskFillers pauses the jobs that have filled a disk, unless the rest of them fits on the disks of other nodes.
// A job that has taken half of a disk and will not fit is confined to that node, or it would fill all at once.
// It begins a round, and does nothing while no job has.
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
		if !mayBeRestrained(r.s.Job(f.GetJob())) || !stillCounts(f, r.now()) {
			continue
		}
		if disks.Filled == nil {
			disks.Filled = map[uint64]state.FilledDisk{}
		}
		if first, ok := disks.Filled[f.GetJob()]; !ok || goesBefore(f, first) {
			disks.Filled[f.GetJob()] = f
		}
	}
	for _, id := range slices.Sorted(maps.Keys(disks.Filled)) {
		j := r.s.Job(id)
		f := disks.Filled[id]
		isTooLarge := !fitsDisks(r.s, j, f)
		if !isTooLarge && !f.Worker.HasFullDisk() {
			delete(disks.Filled, id)
			continue
		}
		f.IsPaused = isTooLarge && f.Worker.HasFullDisk()
		f.IsConfined = !f.Worker.HasFullDisk()
		disks.Filled[id] = f
		for _, lease := range j.Leases() {
			if l := r.s.Lease(lease); f.IsPaused || (f.IsConfined && l.Worker != f.Worker.Num) {
				takeBackUnstarted(l, math.MaxUint64, r.emit)
			}
		}
	}
}

// stillCounts leaves out a launched worker that is not full yet, since its pool can bring more disks.
func stillCounts(f state.FilledDisk, now int64) bool {
	if f.Worker.HasFullDisk() {
		return now-f.Since < longestDiskPauseMS
	}
	return !f.Worker.IsLaunched()
}

// goesBefore chooses among the disks of one job the one that was filled last, or else the first that it is filling.
func goesBefore(f, other state.FilledDisk) bool {
	return f.Worker.HasFullDisk() && (!other.Worker.HasFullDisk() || f.Since > other.Since)
}

// mayBeRestrained leaves out multi-node jobs: they have no further tasks, and their attempts are bounded. j may be nil.
func mayBeRestrained(j *state.Job) bool {
	return j != nil && j.Live() && j.MultiNode() == nil
}

// fitsDisks reports whether the tasks that have not ended would fill no further disk. That is so too if no other
// node could run them: then they wait where they are.
func fitsDisks(s *state.State, j *state.Job, f state.FilledDisk) bool {
	needs := needsOfJob(s, j)
	left := tasksLeftOf(j)
	hasOtherNode := false
	for _, w := range s.Workers() {
		if !canStartTasks(w) || !needs.fitsOn(w) {
			continue
		}
		hasOtherNode = hasOtherNode || w != f.Worker
		left -= min(tasksFittingDisk(s, j, f, w), left)
		if left == 0 {
			return true
		}
	}
	return !hasOtherNode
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
	each := max(uint64(max(held, 0))/max(f.GetTasks(), 1), 1)
	if there := j.OutcomesOn(s.Launches().HostOf(f.Worker)); there.Failures > 0 && !there.HasSucceeded {
		each *= 2
	}
	return uint64(max(room, 0)) / each
}

// tasksAllowedByDisk returns how many more tasks of the job the worker may hold without the job filling its disk too.
func tasksAllowedByDisk(s *state.State, j *state.Job, w *state.Worker) uint64 {
	f, hasFilled := s.Disks().Filled[j.ID]
	switch {
	case f.IsPaused:
		return 0
	case !hasFilled, w == f.Worker, w.HasFullDisk():
		return math.MaxUint64
	case f.IsConfined:
		return 0
	}
	allowed := tasksFittingDisk(s, j, f, w)
	for _, id := range w.Leases() {
		if l := s.Lease(id); l.Job == j.ID {
			allowed -= min(l.Remaining(), allowed)
		}
	}
	return allowed
}

// explainDiskPause explains that a job is paused or confined, and reports whether it is. now is in
// Unix milliseconds.
func explainDiskPause(s *state.State, j *state.Job, waits string, now int64, r *volleyv1.ExplainJobResponse) bool {
	f := s.Disks().Filled[j.ID]
	if !f.IsPaused && !f.IsConfined {
		return false
	}
	held := render.Bytes(f.GetBytes())
	host := s.Launches().HostOf(f.Worker)
	if f.GetInodes() > 0 {
		held = plural(uint64(f.GetInodes()), "file")
	}
	r.Tier = volleyv1.WaitTier_WAIT_TIER_LIMIT
	if f.IsConfined {
		r.Reason = fmt.Sprintf("%s: the job keeps to %s, where it has left %s from %s, since the rest would fill the disks of all nodes",
			waits, host, held, plural(f.GetTasks(), "task"))
		r.Remedy = "free space on the nodes (see `volley du`), or have its tasks leave less behind; it pauses when that disk is full"
		return true
	}
	r.Reason = fmt.Sprintf("%s: the job has filled the disk of %s, with %s from %s, and the rest would fill the other nodes too",
		waits, host, held, plural(f.GetTasks(), "task"))
	r.Remedy = fmt.Sprintf("free space on %s (see `volley du`), or cancel the job, `volley rm` it, and have its tasks leave less behind; "+
		"it goes on by itself when there is room, or else in %s", host, formatDuration(max(f.Since+longestDiskPauseMS-now, 0)))
	return true
}
