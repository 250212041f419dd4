// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// The types of occurrences that are no change of the state.
const (
	jobStuck       = "job.stuck"
	queueBlocked   = "queue.blocked"
	limitExhausted = "limit.exhausted"
	problemFound   = "problem.found"
)

const (
	defaultStuckAfter = 30 * time.Minute
	// scanInterval grows to scanShare times what a scan has cost the engine's loop.
	scanInterval, scanShare = 5 * time.Second, 100
	// jobsPerView bounds how long a scan holds the engine's loop at a time.
	jobsPerView = 1000
)

// watcher finds stuck jobs, and reads the problems of the cluster. It scans while there are receivers.
type watcher struct {
	cfg *Config
	now time.Time
	// progress has the jobs that this scan has looked at, and lastProgress those of the one before.
	progress, lastProgress map[uint64]progress
	problems               problemTracker
	// isNewTerm is set when leadership begins: the times that an earlier term has noted are out of date.
	isNewTerm atomic.Bool
	// commands are journaled after the view that has found them.
	commands []engine.Command
}

// progress is when a job was last seen to move, and its ended attempts, tasks and records by then.
type progress struct {
	at    time.Time
	ended uint64
}

func (w *watcher) scan(ctx context.Context, _ struct{}) (next time.Time, err error) {
	w.now, w.lastProgress, w.progress = time.Now(), w.progress, map[uint64]progress{}
	if w.isNewTerm.Swap(false) {
		w.problems = problemTracker{}
	}
	var hasReceivers, wantsProblems bool
	err = w.cfg.Engine.View(ctx, func(st *state.State) {
		hasReceivers = len(st.Outboxes().All()) > 0
		wantsProblems = anyWants(st, problemFound) || anyWants(st, queueBlocked) || anyWants(st, limitExhausted)
	})
	if !wantsProblems {
		w.problems = problemTracker{}
	}
	if err != nil || !hasReceivers {
		return time.Time{}, err
	}
	var busy time.Duration
	if wantsProblems {
		busy, err = w.scanProblems(ctx)
	}
	for after, more := uint64(0), true; more && err == nil; {
		var took time.Duration
		took, err = w.viewAndJournal(ctx, func(st *state.State) { after, more = w.scanJobs(st, after) })
		busy += took
	}
	w.lastProgress = nil
	return time.Now().Add(max(scanInterval, scanShare*busy)), err
}

// viewAndJournal returns how long find has taken.
func (w *watcher) viewAndJournal(ctx context.Context, find func(*state.State)) (took time.Duration, err error) {
	w.commands = nil
	err = w.cfg.Engine.View(ctx, func(st *state.State) {
		begin := time.Now()
		find(st)
		took = time.Since(begin)
	})
	if err == nil {
		w.cfg.Engine.DoAll(ctx, w.commands) // the next scan finds again what has failed
	}
	return took, err
}

func anyWants(st *state.State, occurrenceType string) bool {
	return slices.ContainsFunc(st.Outboxes().All(), func(b *state.Outbox) bool { return b.Wants(occurrenceType) })
}

func (w *watcher) raiseOnce(b *state.Outbox, o *journalv1.Occurrence) {
	if !b.Told()[o.GetCondition()] {
		w.commands = append(w.commands, outboxCommand(b.Name(), &journalv1.OutboxChange{Change: &journalv1.OutboxChange_Raise{Raise: o}}))
	}
}

// scanProblems returns how long it has held the engine's loop.
func (w *watcher) scanProblems(ctx context.Context) (time.Duration, error) {
	facts, busy, err := w.cfg.ReadHealth(ctx)
	if err != nil {
		return 0, err
	}
	w.problems.noteFacts(facts)
	took, err := w.viewAndJournal(ctx, func(st *state.State) {
		for _, b := range st.Outboxes().All() {
			for _, o := range w.problems.listDue(b) {
				w.raiseOnce(b, o)
			}
		}
		w.commands = append(w.commands, w.problems.clearEnded(st.Outboxes().All())...)
	})
	return busy + took, err
}

// scanJobs looks at some jobs after the given one, and returns the last of them.
func (w *watcher) scanJobs(st *state.State, after uint64) (last uint64, more bool) {
	if st.LiveJobs() == 0 {
		return 0, false
	}
	left, wantedOfAll := jobsPerView, anyWants(st, jobStuck)
	for id := range st.JobIndex().All().Above(after) {
		j := st.Job(id)
		if j.Live() && !j.IsCompanion() && !j.IsPointJob() && (wantedOfAll || j.Spec.GetNotify() != nil || j.Spec.GetStepOf() != nil) {
			w.raiseIfStuck(st, j)
		}
		left--
		if left == 0 {
			return id, true
		}
	}
	return 0, false
}

// raiseIfStuck tells of the flow if the job is a step.
func (w *watcher) raiseIfStuck(st *state.State, j *state.Job) {
	idle, whole, step := w.now.Sub(w.lastMove(st, j)), j, ""
	// One task that hangs is enough, since the job will not end. The steps of a flow are looked at by themselves.
	if w.cfg.UnusualSilence != nil && j.Spec.GetFlow() == nil {
		idle = max(idle, time.Duration(w.cfg.UnusualSilence(st, j).GetSilentMs())*time.Millisecond)
	}
	if flow := st.Job(j.Spec.GetStepOf().GetJob()); flow != nil {
		whole, step = flow, flow.Spec.GetFlow().GetSteps()[j.Spec.GetStepOf().GetIndex()].GetName()
	}
	for _, b := range st.Outboxes().All() {
		ask := cmp.Or(b.FindAsk(j.Spec.GetNotify(), jobStuck, false), b.FindAsk(whole.Spec.GetNotify(), jobStuck, false))
		if (ask != nil || b.Wants(jobStuck)) && idle.Milliseconds() >= cmp.Or(ask.GetStuckAfterMs(), defaultStuckAfter.Milliseconds()) {
			w.raiseOnce(b, &journalv1.Occurrence{
				Type: jobStuck, Job: whole.ID, Name: step, Condition: state.JobCondition(jobStuck, whole), Text: "no progress for " + render.Duration(idle.Round(time.Second)),
			})
		}
	}
}

// lastMove returns when a job, or one that it waits for, was last seen to move. A flow always does: it waits for
// times and events on purpose, and its steps are looked at by themselves.
func (w *watcher) lastMove(st *state.State, j *state.Job) time.Time {
	if p, done := w.progress[j.ID]; done {
		return p.at
	}
	counts := j.Counts()
	attempts, _ := j.UninterruptedAttempts()
	ended := attempts + counts.GetSucceeded() + counts.GetFailed() + j.RecordCounts().GetDone()
	p, known := w.lastProgress[j.ID]
	if !known || p.ended != ended || j.Spec.GetFlow() != nil {
		p = progress{w.now, ended}
	}
	if at := w.lastWork(st, j); at.After(p.at) {
		p.at = at
	}
	w.progress[j.ID] = p
	awaited := []*state.Job{st.LiveCompanion(j)}
	for _, d := range j.Depends() {
		awaited = append(awaited, st.Job(d.GetJob()))
	}
	for _, other := range awaited {
		if other == nil || other.Terminal() || counts.GetRunnable() > 0 {
			continue
		}
		if at := w.lastMove(st, other); at.After(p.at) {
			p.at = at
		}
	}
	w.progress[j.ID] = p
	return p.at
}

// lastWork returns when a task of the job that is running now last did something other than wait; zero: none runs.
func (w *watcher) lastWork(st *state.State, j *state.Job) time.Time {
	if j.Counts().GetRunning() == 0 {
		return time.Time{}
	}
	if w.cfg.AllWaitSince != nil {
		if since := w.cfg.AllWaitSince(st, j); since > 0 && since < w.now.UnixMilli() {
			return time.UnixMilli(since)
		}
	}
	return w.now
}
