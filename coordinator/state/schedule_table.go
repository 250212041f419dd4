// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/inputtree"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// MaxQueuedRuns bounds the runs of one schedule that wait for earlier ones.
	MaxQueuedRuns = 1000

	// These two bound all schedules. One user may have half of each.
	maxSchedules      = 20_000
	maxSchedulesBytes = 256 << 20

	// ShortHistoryLen is how many runs every schedule remembers. One that tracks attempts remembers up to
	// MaxHistoryLen, within its share of maxRunsOfAllSchedules.
	ShortHistoryLen = 30
	// MaxHistoryLen bounds the runs that one schedule remembers.
	MaxHistoryLen = 1000

	maxRunsOfAllSchedules = ShortHistoryLen * maxSchedules
)

// ScheduleKey identifies a schedule.
type ScheduleKey struct{ User, Name string }

// KeyOfSchedule returns the key of s.
func KeyOfSchedule(s *volleyv1.ScheduleStatus) ScheduleKey {
	return ScheduleKey{s.GetUser(), s.GetSchedule().GetName()}
}

// Compare orders keys by user and name.
func (k ScheduleKey) Compare(other ScheduleKey) int {
	return cmp.Or(strings.Compare(k.User, other.User), strings.Compare(k.Name, other.Name))
}

func (k ScheduleKey) String() string { return k.User + "/" + k.Name }

// ScheduleEffect says that a schedule was created, changed or deleted.
type ScheduleEffect struct{ Key ScheduleKey }

func (ScheduleEffect) effect() {}

type scheduleUsage struct{ count, bytes int }

// ScheduleTable has the schedules. They are replaced, never written to, so readers may keep them.
//
// The leader works out the times and decides what becomes of each. The table makes sure that none fires twice, and
// that no decision is applied to a schedule that has changed since.
type ScheduleTable struct {
	byKey       map[ScheduleKey]*volleyv1.ScheduleStatus
	usageByUser map[string]scheduleUsage
	bytes       int

	step      *applyContext
	lifecycle *jobLifecycle
}

func newScheduleTable(step *applyContext, lifecycle *jobLifecycle) ScheduleTable {
	return ScheduleTable{byKey: map[ScheduleKey]*volleyv1.ScheduleStatus{}, usageByUser: map[string]scheduleUsage{}, step: step, lifecycle: lifecycle}
}

// Get returns a schedule, or nil.
func (t *ScheduleTable) Get(key ScheduleKey) *volleyv1.ScheduleStatus { return t.byKey[key] }

// All lists the schedules in no order. SortSchedules takes milliseconds, which are better spent outside a view.
func (t *ScheduleTable) All() []*volleyv1.ScheduleStatus { return slices.Collect(maps.Values(t.byKey)) }

// SortSchedules returns a copy of the list in the order of its keys.
func SortSchedules(list []*volleyv1.ScheduleStatus) []*volleyv1.ScheduleStatus {
	return slices.SortedFunc(slices.Values(list), func(a, b *volleyv1.ScheduleStatus) int { return KeyOfSchedule(a).Compare(KeyOfSchedule(b)) })
}

// Copy returns a schedule whose fields and lists may be written to, though not the messages in them; nil: there is
// none. Its active runs are up to date.
func (t *ScheduleTable) Copy(key ScheduleKey) *volleyv1.ScheduleStatus {
	s := t.byKey[key]
	if s == nil {
		return nil
	}
	hasEnded := func(run *volleyv1.ScheduleRun) bool {
		j := t.lifecycle.jobs.byID[run.GetJob()]
		return j == nil || j.terminal
	}
	return &volleyv1.ScheduleStatus{
		Schedule: s.Schedule, User: s.User, Submitter: s.Submitter, Revision: s.Revision, CreatedAt: s.CreatedAt, LastTime: s.LastTime, TimetableError: s.TimetableError,
		History: slices.Clone(s.History), Queued: slices.Clone(s.Queued), Active: slices.DeleteFunc(slices.Clone(s.Active), hasEnded),
		TracksAttempts: s.TracksAttempts,
	}
}

// WasRunByHand reports whether the schedule of a job lists it as a manual run, or as one of a backfill.
func (t *ScheduleTable) WasRunByHand(j *Job) bool {
	s := t.byKey[ScheduleKey{j.Spec.GetFiring().GetUser(), j.Spec.GetFiring().GetSchedule()}]
	matches := func(run *volleyv1.ScheduleRun) bool { return run.GetJob() == j.ID && !isOfTimetable(run) }
	return slices.ContainsFunc(s.GetActive(), matches) || slices.ContainsFunc(s.GetHistory(), matches)
}

func (t *ScheduleTable) put(op *volleyv1.ScheduleStatus) error {
	key := KeyOfSchedule(op)
	if key.Name == "" {
		return fmt.Errorf("%w: the schedule has no name", ErrInvalid)
	}
	s, own := t.Copy(key), t.usageByUser[key.User]
	growth := ScheduleSize(op.GetSchedule()) - ScheduleSize(s.GetSchedule())
	if s == nil && (own.count >= maxSchedules/2 || len(t.byKey) >= maxSchedules) ||
		growth > 0 && (own.bytes+growth > maxSchedulesBytes/2 || t.bytes+growth > maxSchedulesBytes) {
		return fmt.Errorf("schedule %s: %w: a cluster keeps at most %d schedules of %d MiB in all, and half of that for one user; remove some with `volley schedule rm`",
			key.Name, ErrConflict, maxSchedules, maxSchedulesBytes>>20)
	}
	if s == nil {
		s = &volleyv1.ScheduleStatus{User: key.User, CreatedAt: t.step.now, LastTime: t.step.now}
	}
	if op.GetTracksAttempts() {
		beginTracking(t.lifecycle.jobs, s)
	}
	t.setSchedule(s, op.GetSchedule())
	s.Submitter, s.TimetableError = op.GetSubmitter(), ""
	t.commit(s)
	return nil
}

// setSchedule leaves a time that is due only to a schedule that has kept its timetable and was not paused.
func (t *ScheduleTable) setSchedule(s *volleyv1.ScheduleStatus, schedule *volleyv1.Schedule) {
	if s.GetSchedule().GetPaused() || !proto.Equal(s.GetSchedule().GetTimetable(), schedule.GetTimetable()) {
		s.LastTime = t.step.now
	}
	if schedule.GetPaused() && !schedule.GetDependsOnPast() { // a pause for a repair must not lose the days behind it
		dropQueuedRuns(s, "the schedule was paused", isOfTimetable)
	}
	s.Schedule = schedule
}

// commit stores a changed copy. Its revision follows the time, so that it differs from those of a deleted namesake.
func (t *ScheduleTable) commit(s *volleyv1.ScheduleStatus) {
	kept := ShortHistoryLen
	if s.TracksAttempts {
		kept = min(MaxHistoryLen, maxRunsOfAllSchedules/max(1, len(t.byKey)))
	}
	s.History = s.History[max(0, len(s.History)-kept):]
	s.Revision = max(s.Revision+1, t.step.now)
	t.store(s)
	t.step.emit(ScheduleEffect{KeyOfSchedule(s)})
}

func (t *ScheduleTable) store(s *volleyv1.ScheduleStatus) {
	key := KeyOfSchedule(s)
	if old := t.byKey[key]; old.GetSchedule() != s.GetSchedule() {
		t.countUsage(old, -1)
		t.countUsage(s, 1)
	}
	t.byKey[key] = s
}

func (t *ScheduleTable) countUsage(s *volleyv1.ScheduleStatus, sign int) {
	if s != nil {
		own := t.usageByUser[s.User]
		bytes := sign * ScheduleSize(s.Schedule)
		t.usageByUser[s.User] = scheduleUsage{own.count + sign, own.bytes + bytes}
		t.bytes += bytes
	}
}

// submitRun submits a job and records its firing, or does neither.
func (t *ScheduleTable) submitRun(op *journalv1.Submit) (Result, error) {
	if err := t.checkChange(op.GetFiring()); err != nil {
		return Result{}, err
	}
	r, err := t.lifecycle.submit(op)
	if err == nil && !r.Existed {
		t.applyChange(op.GetFiring(), r.Job)
	}
	return r, err
}

func (t *ScheduleTable) change(op *journalv1.ScheduleChange) error {
	if err := t.checkChange(op); err != nil {
		return err
	}
	t.applyChange(op, 0)
	return nil
}

func (t *ScheduleTable) checkChange(op *journalv1.ScheduleChange) error {
	s := t.byKey[ScheduleKey{op.GetUser(), op.GetName()}]
	switch {
	case s == nil:
		return fmt.Errorf("schedule %s: %w", op.GetName(), ErrNotFound)
	case s.Revision != op.GetRevision():
		return fmt.Errorf("schedule %s: %w: it has changed meanwhile", op.GetName(), ErrConflict)
	case op.GetDequeue() && (len(s.Queued) == 0 || len(op.Runs) != 1 || op.Runs[0].GetTime() != s.Queued[0].GetTime()):
		return fmt.Errorf("schedule %s: %w: that is not its first queued run", op.GetName(), ErrConflict)
	}
	last := s.LastTime
	for _, run := range op.GetRuns() {
		if op.GetDequeue() || !isOfTimetable(run) {
			continue
		}
		if run.GetTime() <= last || run.GetTime() > t.step.now || s.Schedule.GetPaused() {
			return fmt.Errorf("schedule %s: %w: the time %d is not due", op.GetName(), ErrConflict, run.GetTime())
		}
		last = run.GetTime()
	}
	return nil
}

// applyChange applies a change that was checked. job is that of its run, or 0.
func (t *ScheduleTable) applyChange(op *journalv1.ScheduleChange, job uint64) {
	key := ScheduleKey{op.GetUser(), op.GetName()}
	s, isAny := t.Copy(key), func(*volleyv1.ScheduleRun) bool { return true }
	if op.GetTracksAttempts() {
		beginTracking(t.lifecycle.jobs, s)
	}
	switch {
	case op.GetDelete():
		for _, run := range s.Active {
			releaseHeldJob(t.lifecycle, run.GetJob())
		}
		t.countUsage(s, -1)
		delete(t.byKey, key)
		t.step.emit(ScheduleEffect{key})
		return
	case op.Paused != nil:
		schedule := inputtree.ShallowCopy(s.Schedule)
		schedule.Paused = op.GetPaused()
		t.setSchedule(s, schedule)
	case op.GetSpec() != nil: // it overtakes no decision, so the revision stays
		s.Schedule = inputtree.ShallowCopy(s.Schedule)
		s.Schedule.Spec = op.GetSpec()
		t.store(s)
		t.step.emit(ScheduleEffect{key})
		return
	case op.GetStop():
		dropQueuedRuns(s, "the queued runs were stopped", isAny)
	case op.GetReplace():
		dropQueuedRuns(s, "a later run has replaced it", isAny)
		for _, run := range s.Active { // their jobs exist, so this cannot fail
			_, _ = t.lifecycle.cancel(&journalv1.Cancel{Job: run.GetJob(), Reason: "Replaced by a later run of its schedule", Terminate: true, KeepReasons: true})
		}
	case op.GetDequeue():
		s.Queued = s.Queued[1:]
	case op.GetTimetableError() != "":
		s.TimetableError = op.GetTimetableError()
		t.raise(s, "schedule.failed", s.TimetableError)
	}
	for _, run := range op.GetRuns() {
		run = proto.CloneOf(run)
		run.Job = job
		if isOfTimetable(run) && run.Time > s.LastTime {
			s.LastTime, s.TimetableError = run.Time, ""
		}
		t.addRun(s, run)
	}
	t.commit(s)
}

func (t *ScheduleTable) addRun(s *volleyv1.ScheduleStatus, run *volleyv1.ScheduleRun) {
	switch isQueued := run.Outcome == volleyv1.RunOutcome_RUN_OUTCOME_QUEUED; {
	case isQueued && len(s.Queued) < MaxQueuedRuns:
		s.Queued = append(s.Queued, run)
		if s.Schedule.GetDependsOnPast() { // no run waits behind one that waits for it
			slices.SortStableFunc(s.Queued, CompareRuns)
		}
		if run.Reason != "" && s.TracksAttempts && len(s.Queued) == 1 {
			t.raise(s, "schedule.late", "the run for "+run.Day+" "+run.Reason)
		}
		return
	case run.Continues && run.Job != 0: // runAttempts records it
		return
	case isQueued:
		run.Outcome, run.Reason = volleyv1.RunOutcome_RUN_OUTCOME_SKIPPED, fmt.Sprintf("%d runs were queued already", MaxQueuedRuns)
	case run.Job != 0:
		s.Active = append(s.Active, run)
	case run.Outcome == volleyv1.RunOutcome_RUN_OUTCOME_REFUSED:
		t.raise(s, "schedule.failed", "the run for "+run.Day+" was refused: "+run.Reason)
	}
	if text := describeNewGap(s.History[max(0, len(s.History)-ShortHistoryLen):], run); text != "" {
		t.raise(s, "schedule.late", text)
	}
	appendToHistory(s, run)
}

// describeNewGap tells of the first run that a job has blocked, and of the first missed ones in a row; else "".
func describeNewGap(history []*volleyv1.ScheduleRun, run *volleyv1.ScheduleRun) string {
	hasSameReason := func(past *volleyv1.ScheduleRun) bool { return past.Reason == run.Reason } // it names the job
	continuesRow := len(history) > 0 && history[len(history)-1].Outcome == run.Outcome
	switch {
	case run.Outcome == volleyv1.RunOutcome_RUN_OUTCOME_SKIPPED && !slices.ContainsFunc(history, hasSameReason):
		return fmt.Sprintf("the run for %s was skipped: %s", run.Day, run.Reason)
	case run.Outcome != volleyv1.RunOutcome_RUN_OUTCOME_MISSED || continuesRow:
		return ""
	case run.Repeats > 0:
		return fmt.Sprintf("%d runs were missed, the last for %s: %s", run.Repeats+1, run.Day, run.Reason)
	}
	return fmt.Sprintf("the run for %s was missed: %s", run.Day, run.Reason)
}

func (t *ScheduleTable) raise(s *volleyv1.ScheduleStatus, occurrenceType, text string) {
	name := strings.TrimPrefix(KeyOfSchedule(s).String(), "/")
	t.step.raise(&journalv1.Occurrence{Type: occurrenceType, Name: name, Text: text}, s.Schedule.GetSpec().GetNotify())
}

func (t *ScheduleTable) check() error {
	bytes := 0
	for key, s := range t.byKey {
		bytes += ScheduleSize(s.GetSchedule())
		isAfterLast := func(run *volleyv1.ScheduleRun) bool { return isOfTimetable(run) && run.GetTime() > s.LastTime }
		switch {
		case key.Name == "" || len(s.History) > MaxHistoryLen || len(s.Queued) > MaxQueuedRuns:
			return fmt.Errorf("schedule %q has %d past and %d queued runs", key, len(s.GetHistory()), len(s.GetQueued()))
		case s.LastTime > t.step.now || slices.ContainsFunc(slices.Concat(s.History, s.Queued), isAfterLast):
			return fmt.Errorf("schedule %q could fire a time twice: its last is %d", key, s.LastTime)
		}
	}
	if bytes != t.bytes {
		return fmt.Errorf("the schedules have %d bytes, and %d are counted", bytes, t.bytes)
	}
	return nil
}

func isOfTimetable(run *volleyv1.ScheduleRun) bool {
	return run.GetCause() == volleyv1.RunCause_RUN_CAUSE_UNSPECIFIED
}

func dropQueuedRuns(s *volleyv1.ScheduleStatus, reason string, isDropped func(*volleyv1.ScheduleRun) bool) {
	for _, run := range s.Queued {
		if isDropped(run) {
			appendToHistory(s, &volleyv1.ScheduleRun{Time: run.Time, Day: run.Day, Cause: run.Cause, StandsFor: run.StandsFor, Outcome: volleyv1.RunOutcome_RUN_OUTCOME_SKIPPED, Reason: reason})
		}
	}
	s.Queued = slices.DeleteFunc(s.Queued, isDropped)
}

// appendToHistory merges runs without a job that have one reason, so that they do not push all others out. Each
// day keeps a refused run of its own, by which it can be made up for.
func appendToHistory(s *volleyv1.ScheduleStatus, run *volleyv1.ScheduleRun) {
	staysInItsDay := s.TracksAttempts && run.Outcome == volleyv1.RunOutcome_RUN_OUTCOME_REFUSED
	if n := len(s.History) - 1; n >= 0 && (!staysInItsDay || s.History[n].Day == run.Day) && run.Job == 0 && s.History[n].Outcome == run.Outcome && s.History[n].Reason == run.Reason {
		run.Repeats += s.History[n].Repeats + 1
		s.History = s.History[:n]
	}
	s.History = append(s.History, run)
}
