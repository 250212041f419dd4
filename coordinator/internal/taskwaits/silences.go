// SPDX-License-Identifier: Apache-2.0

package taskwaits

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/silence"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxReportAge is after how long a worker's report counts no more. Workers repeat theirs far sooner.
const maxReportAge = 30 * time.Second

// Silences has the silent tasks of all workers. The zero value has none.
type Silences struct {
	mu      sync.Mutex
	reports map[uint32]silenceReport
}

// silenceReport is not changed once it is stored.
type silenceReport struct {
	at      time.Time
	byLease map[uint64][]*volleyv1.TaskSilence
}

// SilentAttempt is a silent process of a job, or a multi-node job all of whose running ranks are silent.
type SilentAttempt struct {
	Job *state.Job
	// Lease and Clock are those of the rank that was active last.
	Lease *state.Lease
	Clock *volleyv1.TaskSilence
	// SilentMS includes the age of the report. IsOverdue does not.
	SilentMS, LimitMS    int64
	IsUnusual, IsOverdue bool
	hasProgressed        bool
}

// replaceReport reports whether anything may have changed.
func (s *Silences) replaceReport(worker uint32, list []*volleyv1.TaskSilence) bool {
	report := silenceReport{at: time.Now(), byLease: map[uint64][]*volleyv1.TaskSilence{}}
	for _, t := range list[:min(len(list), maxOfWorker)] {
		report.byLease[t.GetLeaseId()] = append(report.byLease[t.GetLeaseId()], t)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reports == nil {
		s.reports = map[uint32]silenceReport{}
	}
	return setOrDelete(s.reports, worker, report, len(list) > 0)
}

func (s *Silences) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.reports) == 0
}

// clocksOfLease yields the clocks of its silent tasks, each with the silence by now in milliseconds.
func (s *Silences) clocksOfLease(l *state.Lease) iter.Seq2[*volleyv1.TaskSilence, int64] {
	return func(yield func(*volleyv1.TaskSilence, int64) bool) {
		s.mu.Lock()
		report := s.reports[l.Worker]
		s.mu.Unlock()
		age := time.Since(report.at)
		for _, clock := range report.byLease[l.ID] {
			if age > maxReportAge || !l.IsRunning(clock.GetIndex()) {
				continue
			}
			if !yield(clock, clock.GetSilentMs()+age.Milliseconds()) {
				return
			}
		}
	}
}

// ListAttempts returns the silent attempts of a job, or of the jobs of its steps or points.
func (s *Silences) ListAttempts(st *state.State, j *state.Job) (list []SilentAttempt) {
	if s.isEmpty() {
		return nil
	}
	if j.MultiNode() != nil {
		return s.joinRanks(st, j)
	}
	for _, step := range state.ListStepJobs(st, j, nil) {
		list = append(list, s.ListAttempts(st, step)...)
	}
	for i := range j.GrantedPoints() {
		if point := st.LivePointJob(j, i); point != nil {
			list = append(list, s.joinRanks(st, point)...)
		}
	}
	for _, id := range j.Leases() {
		for clock, silentMS := range s.clocksOfLease(st.Lease(id)) {
			attempt := SilentAttempt{Job: j, Lease: st.Lease(id), Clock: clock, SilentMS: silentMS, hasProgressed: clock.GetSigns() > 0}
			list = append(list, judgeAttempt(attempt, clock.GetSilentMs()))
		}
	}
	return list
}

// joinRanks returns one attempt, or none if a rank makes progress.
func (s *Silences) joinRanks(st *state.State, j *state.Job) []SilentAttempt {
	attempt := SilentAttempt{Job: j}
	leastReportedMS := int64(math.MaxInt64)
	for _, id := range j.Leases() {
		l := st.Lease(id)
		silentRanks := uint64(0)
		for clock, silentMS := range s.clocksOfLease(l) {
			silentRanks++
			leastReportedMS = min(leastReportedMS, clock.GetSilentMs())
			attempt.hasProgressed = attempt.hasProgressed || clock.GetSigns() > 0
			if attempt.Clock == nil || silentMS < attempt.SilentMS {
				attempt.Lease = l
				attempt.Clock = clock
				attempt.SilentMS = silentMS
			}
		}
		if silentRanks < l.Remaining() {
			return nil
		}
	}
	if attempt.Clock == nil || !j.MultiNode().Active() {
		return nil
	}
	return []SilentAttempt{judgeAttempt(attempt, leastReportedMS)}
}

func judgeAttempt(a SilentAttempt, reportedMS int64) SilentAttempt {
	var meanTaskMS int64
	if _, mean := a.Job.UninterruptedAttempts(); a.Job.Array {
		meanTaskMS = mean.Milliseconds()
	}
	a.LimitMS = silence.LimitMS(a.Job.Spec, a.hasProgressed)
	a.IsUnusual = a.SilentMS >= silence.UnusualFromMS(a.Clock, meanTaskMS, a.LimitMS)
	a.IsOverdue = a.LimitMS > 0 && reportedMS >= a.LimitMS
	return a
}

// ListOverdue returns the attempts of all jobs that have exceeded their silenceTimeout.
func (s *Silences) ListOverdue(st *state.State) (list []SilentAttempt) {
	jobs := map[uint64]bool{}
	s.mu.Lock()
	for _, report := range s.reports {
		for id := range report.byLease {
			if l := st.Lease(id); l != nil && st.Job(l.Job).Spec.GetSilenceTimeoutMs() > 0 {
				jobs[l.Job] = true
			}
		}
	}
	s.mu.Unlock()
	for id := range jobs {
		list = append(list, s.ListAttempts(st, st.Job(id))...)
	}
	return slices.DeleteFunc(list, func(a SilentAttempt) bool { return !a.IsOverdue })
}

// DescribeJob returns ExplainJobResponse.silence for a job, or for one of its tasks.
func (s *Silences) DescribeJob(st *state.State, j *state.Job, task *uint64) *volleyv1.Silence {
	list := s.ListAttempts(st, j)
	if task != nil && j.MultiNode() == nil {
		list = slices.DeleteFunc(list, func(a SilentAttempt) bool { return a.Job != j || *task-a.Clock.GetIndex() >= a.Clock.GetCount() })
	}
	if slices.ContainsFunc(list, func(a SilentAttempt) bool { return a.IsUnusual }) {
		list = slices.DeleteFunc(list, func(a SilentAttempt) bool { return !a.IsUnusual })
	}
	if len(list) == 0 {
		return nil
	}
	a := slices.MaxFunc(list, func(a, b SilentAttempt) int {
		return cmp.Or(cmp.Compare(a.SilentMS, b.SilentMS), cmp.Compare(b.Clock.GetIndex(), a.Clock.GetIndex()))
	})
	name := cmp.Or(a.Job.Proto().GetSweepTask(), a.Job.IDString())
	if a.Job.Array {
		name += ":" + strconv.FormatUint(a.Job.IndexAt(a.Clock.GetIndex()), 10)
	}
	return &volleyv1.Silence{
		Task: name, Attempt: a.Lease.Attempt, SilentMs: a.SilentMS, LongestPauseMs: a.Clock.GetLongestPauseMs(),
		SinceStart: !a.hasProgressed, Unusual: a.IsUnusual, LimitMs: a.LimitMS, Tasks: uint64(len(list)),
	}
}

// DescribeUnusual returns Job.silence.
func (s *Silences) DescribeUnusual(st *state.State, j *state.Job) *volleyv1.Silence {
	if found := s.DescribeJob(st, j, nil); found.GetUnusual() {
		return found
	}
	return nil
}

// NewTaskLookup returns a function that gives RunningTask.silent_ms. It looks at each job once.
func (s *Silences) NewTaskLookup() func(*state.State, state.Task) int64 {
	byJob := map[uint64]map[uint64]int64{} // then by index, which is 0 for all ranks
	indexOf := func(j *state.Job, index uint64) uint64 {
		if j.MultiNode() != nil {
			return 0
		}
		return index
	}
	return func(st *state.State, t state.Task) int64 {
		if byJob[t.Job.ID] == nil {
			byJob[t.Job.ID] = map[uint64]int64{}
			for _, a := range s.ListAttempts(st, t.Job) {
				if a.IsUnusual {
					byJob[t.Job.ID][indexOf(t.Job, a.Clock.GetIndex())] = a.SilentMS
				}
			}
		}
		return byJob[t.Job.ID][indexOf(t.Job, t.Index)]
	}
}
