// SPDX-License-Identifier: Apache-2.0

package schedules

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// leader is a driver with a real state and one schedule. Virtual time begins on Saturday, 2000-01-01, at 00:00 UTC.
type leader struct {
	request.Engine

	t      *testing.T
	driver *Driver
	mu     sync.Mutex
	state  *state.State
}

func (l *leader) View(_ context.Context, f func(*state.State)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.state)
	return nil
}

func (l *leader) Do(_ context.Context, e *journalv1.Entry) (state.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.TimeMs = time.Now().UnixMilli()
	r, effects, err := l.state.Apply(e)
	l.driver.Release(l.state, effects)
	return r, err
}

func (l *leader) SubmitStored(ctx context.Context, _ *volleyv1.Submitter, req *volleyv1.SubmitJobRequest, amend func(*journalv1.Submit)) (*volleyv1.SubmitJobResponse, error) {
	op := &journalv1.Submit{Spec: req.GetSpec(), Size: 1, User: "ann"}
	amend(op)
	_, err := l.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}})
	return nil, request.ToStatus(err)
}

func (l *leader) mustApply(e *journalv1.Entry) {
	if _, err := l.Do(l.t.Context(), e); err != nil {
		l.t.Fatal(err)
	}
}

func (l *leader) status() (s *volleyv1.ScheduleStatus) {
	_ = l.View(l.t.Context(), func(st *state.State) {
		s = st.Schedules().Copy(state.ScheduleKey{User: "ann", Name: "s"})
		if err := st.CheckInvariants(); err != nil {
			l.t.Error(err)
		}
	})
	return s
}

func (l *leader) playStep(step string, schedule *volleyv1.Schedule) {
	switch s := l.status(); step {
	case "put":
		l.mustApply(&journalv1.Entry{Op: &journalv1.Entry_SchedulePut{SchedulePut: &volleyv1.ScheduleStatus{User: "ann", Schedule: schedule}}})
	case "move":
		moved := proto.CloneOf(schedule)
		moved.Timetable = &volleyv1.Timetable{At: []string{"04:00"}}
		l.playStep("put", moved)
	case "down":
		l.driver.Reset()
	case "up":
		_ = l.View(l.t.Context(), l.driver.Resume)
	case "end":
		l.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: s.Active[0].Job}}})
	case "quota":
		l.mustApply(&journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: &volleyv1.Quota{
			Subject: &volleyv1.Subject{Kind: volleyv1.SubjectKind_SUBJECT_KIND_USER, Name: "ann"}, Jobs: new(uint64(1)),
		}}})
	case "pause", "resume":
		change := newChange(s)
		change.Paused = new(step == "pause")
		l.mustApply(&journalv1.Entry{Op: &journalv1.Entry_ScheduleChange{ScheduleChange: change}})
	case "backfill":
		change, err := DecideRequest(s, &volleyv1.RunScheduleRequest{From: "1999-12-29"}, time.Now())
		if err != nil {
			l.t.Fatal(err)
		}
		l.mustApply(&journalv1.Entry{Op: &journalv1.Entry_ScheduleChange{ScheduleChange: change}})
	default:
		d, err := time.ParseDuration(step)
		if err != nil {
			l.t.Fatal(err)
		}
		time.Sleep(d)
	}
	synctest.Wait()
}

// summarizeRuns writes the day of the month, the hour and the outcome of each run.
func summarizeRuns(s *volleyv1.ScheduleStatus) string {
	var words []string
	for _, run := range append(s.History, s.Queued...) {
		outcome := map[volleyv1.RunOutcome]string{submitted: fmt.Sprint("job", run.Job), queued: "queued", skipped: "skipped", missed: "missed", refused: "refused"}[run.Outcome]
		words = append(words, strings.TrimSuffix(fmt.Sprintf("%s=%s+%d", time.UnixMilli(run.Time).UTC().Format("2.15"), outcome, run.Repeats), "+0"))
	}
	if s.TimetableError != "" {
		words = append(words, "failing")
	}
	return strings.Join(words, " ")
}

func TestFirings(t *testing.T) {
	t.Parallel()
	type schedule = volleyv1.Schedule
	const queue, replace, all = volleyv1.Overlap_OVERLAP_QUEUE, volleyv1.Overlap_OVERLAP_REPLACE, volleyv1.Overlap_OVERLAP_ALL
	hourly, daily := &volleyv1.Timetable{Cron: "0 * * * *"}, &volleyv1.Timetable{At: []string{"02:00"}}
	runOut := &volleyv1.Timetable{At: daily.At, Days: []string{"workday"}, Calendar: &volleyv1.BusinessCalendar{
		Lists: []*volleyv1.HolidayList{{Source: "old.csv", Holidays: []*volleyv1.Holiday{{Day: "1999-01-01"}, {Day: "1999-12-24"}}}},
	}}
	for name, c := range map[string]struct {
		schedule    *schedule
		steps, want string
	}{
		"skip":                 {&schedule{Timetable: hourly}, "3h end 1h", "1.01=job1 1.03=skipped+1 1.04=job2"},
		"queue":                {&schedule{Timetable: hourly, Overlap: queue}, "3h end", "1.01=job1 1.02=job2 1.03=queued"},
		"replace":              {&schedule{Timetable: hourly, Overlap: replace}, "quota 2h", "1.01=job1 1.02=job2"},
		"all":                  {&schedule{Timetable: hourly, Overlap: all}, "2h", "1.01=job1 1.02=job2"},
		"missed last":          {&schedule{Timetable: hourly}, "down 3h30m up", "1.02=missed+1 1.03=job1"},
		"missed long ago":      {&schedule{Timetable: daily, WithinMs: 3_600_000}, "down 4h up", "1.02=missed"},
		"missed many":          {&schedule{Timetable: &volleyv1.Timetable{EveryMs: 1000}}, "down 30h up", "2.05=missed+107998 2.06=job1"},
		"missed none":          {&schedule{Timetable: hourly, Missed: volleyv1.Missed_MISSED_NONE}, "down 2h30m up down 30m20s up", "1.02=missed+1 1.03=job1"},
		"missed all":           {&schedule{Timetable: hourly, Missed: volleyv1.Missed_MISSED_ALL, WithinMs: 9_000_000}, "down 5h up end", "1.02=missed+1 1.03=job1 1.04=job2 1.05=queued"},
		"new leader":           {&schedule{Timetable: hourly, Overlap: all}, "1h down up put", "1.01=job1"},
		"replaced while due":   {&schedule{Timetable: hourly}, "down 1h1m put", "1.01=job1"},
		"pause":                {&schedule{Timetable: hourly, Overlap: queue}, "2h pause end 2h30m resume 30m", "1.01=job1 1.02=skipped 1.05=job2"},
		"pause keeps the past": {&schedule{Timetable: hourly, DependsOnPast: true}, "1h end 2h pause 1h resume", "1.01=job1 1.02=queued 1.03=queued"},
		"quota":                {&schedule{Timetable: hourly, Overlap: all}, "quota 3h end 1h", "1.01=job1 1.03=refused+1 1.04=job2"},
		"backfill":             {&schedule{Timetable: daily}, "backfill down up end 2h", "29.02=job1 30.02=job2 31.02=queued 1.02=queued"},
		"backfill, replace":    {&schedule{Timetable: daily, Overlap: replace}, "backfill end end 2h", "29.02=job1 30.02=job2 31.02=job3 1.02=queued"},
		"backfill, all":        {&schedule{Timetable: daily, Overlap: all}, "pause backfill", "29.02=job1 30.02=job2 31.02=job3"},
		"backfill in a quota":  {&schedule{Timetable: daily, Overlap: all}, "quota backfill 5m end", "29.02=job1 30.02=job2 31.02=queued"},
		"moved after its run":  {&schedule{Timetable: daily}, "3h end move 26h", "1.02=job1 1.04=skipped 2.04=job2"},
		"moved before its run": {&schedule{Timetable: daily}, "1h move 4h", "1.04=job1"},
		"ended":                {&schedule{Timetable: &volleyv1.Timetable{At: daily.At, Until: "2000-01-01"}}, "50h", "1.02=job1"},
		"calendar run out":     {&schedule{Timetable: runOut}, "100h", "failing"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := &leader{t: t, state: state.New()}
				l.driver = New(l, l, nil)
				defer l.driver.Close()
				c.schedule.Name, c.schedule.Spec = "s", &volleyv1.JobSpec{Name: "s", Queue: "default", Run: "true"}
				for step := range strings.FieldsSeq("put " + c.steps) {
					l.playStep(step, c.schedule)
				}
				if got := summarizeRuns(l.status()); got != c.want {
					t.Errorf("after %s:\n got %s\nwant %s", c.steps, got, c.want)
				}
			})
		})
	}
}

func TestFiringLetsNamedSchedulesFireFirst(t *testing.T) {
	t.Parallel()
	due := time.Date(2020, 1, 1, 2, 0, 0, 0, time.UTC)
	change := newChange(nil, &volleyv1.ScheduleRun{Time: due.UnixMilli(), Outcome: submitted})
	for name, c := range map[string]struct {
		lastFired, now time.Time
		waits          bool
	}{
		"the other is due":     {due.Add(-time.Hour), due, true},
		"the other has fired":  {due, due, false},
		"they name each other": {due.Add(-time.Hour), due.Add(namedSchedulePatience), false},
	} {
		other := &volleyv1.ScheduleStatus{LastTime: c.lastFired.UnixMilli(), Schedule: &volleyv1.Schedule{Timetable: &volleyv1.Timetable{Cron: "0 * * * *"}}}
		if got := mustLetOthersFire(change, []*volleyv1.ScheduleStatus{other}, c.now); got != c.waits {
			t.Errorf("%s: it waits: %t", name, got)
		}
	}
}

func TestRunWaitsForTheQueuedRunThatItMeans(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ sourceNeeds, steps, want string }{
		"backfill":             {"other", "backfill 1m", "29.03=job2 30.03=queued 31.03=queued"},
		"the source goes on":   {"other", "backfill next 1s", "29.03=job2 30.03=job4 31.03=queued"},
		"regular run":          {"other", "3h", "1.03=queued"},
		"they name each other": {"s", "backfill", "29.03=job2 30.03=job3 31.03=job4"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &leader{t: t, state: state.New()}
			l.driver = New(l, l, nil)
			defer l.driver.Close()
			putSchedule := func(name, at, needs string, overlap volleyv1.Overlap) {
				spec := &volleyv1.JobSpec{Name: name, Queue: "default", Run: "true", DependsOn: []*volleyv1.Dependency{{JobId: needs}}}
				l.playStep("put", &volleyv1.Schedule{Name: name, Spec: spec, Overlap: overlap, Timetable: &volleyv1.Timetable{At: []string{at}}})
			}
			putSchedule("source", "02:00", c.sourceNeeds, volleyv1.Overlap_OVERLAP_QUEUE)
			putSchedule("s", "03:00", "source", volleyv1.Overlap_OVERLAP_ALL)
			source := l.state.Schedules().Copy(state.ScheduleKey{User: "ann", Name: "source"})
			change, err := DecideRequest(source, &volleyv1.RunScheduleRequest{From: "1999-12-29"}, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			l.mustApply(&journalv1.Entry{Op: &journalv1.Entry_ScheduleChange{ScheduleChange: change}})
			synctest.Wait()
			for step := range strings.FieldsSeq(c.steps) {
				if step == "next" {
					l.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1}}})
					continue
				}
				l.playStep(step, nil)
			}
			if got := summarizeRuns(l.status()); got != c.want {
				t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
			}
		})
	}
}
