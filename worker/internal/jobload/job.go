// SPDX-License-Identifier: Apache-2.0

package jobload

import "time"

// Job follows the processes of one job. Its zero value only counts them, which takes no look at a clock.
type Job struct {
	processes int
	// countedUntil is zero until the job is measured.
	countedUntil time.Time
	use          Use
}

// Use is what the tasks of a job have done between two measurements.
type Use struct {
	Job uint64
	// CopyBytes is the disk space that each of its slots takes.
	CopyBytes int64
	// Waiting, Calling and Calls are as in volleyv1.JobLoad.
	Waiting, Calling time.Duration
	Calls            uint64

	processTime time.Duration
	ended       []endedProcess
	peakBytes   int64
	// pids are the first processes of the tasks that run now.
	pids     []int
	starting uint32
}

type endedProcess struct {
	pid     int // 0: not known
	cpuTime time.Duration
}

// BeginMeasuring does nothing for a job that is measured already.
func (j *Job) BeginMeasuring(now time.Time) {
	if !j.IsMeasured() {
		j.countedUntil = now
	}
}

// IsMeasured reports whether BeginMeasuring was called.
func (j *Job) IsMeasured() bool { return !j.countedUntil.IsZero() }

// AddProcesses counts n more slots as busy with the job; n may be negative.
func (j *Job) AddProcesses(n int) {
	if j.IsMeasured() {
		j.countUntil(time.Now())
	}
	j.processes += n
}

func (j *Job) countUntil(now time.Time) {
	if now.After(j.countedUntil) {
		j.use.processTime += time.Duration(j.processes) * now.Sub(j.countedUntil)
		j.countedUntil = now
	}
}

// NoteRunningTask is called for each task right before TakeUse. pid is 0 if it is not known, as for all tasks of a warm
// program but the oldest. isStarting is as in volleyv1.JobLoad.
func (j *Job) NoteRunningTask(pid int, isStarting bool) {
	if pid > 0 {
		j.use.pids = append(j.use.pids, pid)
	}
	if isStarting {
		j.use.starting++
	}
}

// NoteEndedProcess takes the totals of a process that has ended with its task.
func (j *Job) NoteEndedProcess(pid int, cpuTime time.Duration, peakBytes int64) {
	if j.IsMeasured() {
		j.use.ended = append(j.use.ended, endedProcess{pid, cpuTime})
		j.use.peakBytes = max(j.use.peakBytes, peakBytes)
	}
}

// TakeUse returns what a measured job has done since the last call. The caller fills in the exported fields.
func (j *Job) TakeUse(now time.Time) Use {
	j.countUntil(now)
	use := j.use
	j.use = Use{}
	return use
}

// IsIdle reports whether no process has run and no request was open.
func (u *Use) IsIdle() bool { return u.processTime+u.Waiting+u.Calling == 0 }
