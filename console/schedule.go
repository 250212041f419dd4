// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"errors"
	"net/url"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	upcomingRuns      = 8
	firstCalendarYear = 1970
)

type schedulePage struct {
	*request
	Grid          runGrid
	Status        scheduleRow
	IsHeld        bool
	Rule, Warning string
	Upcoming      []calendar.Run
	// PreviousYear and NextYear are 0 beyond the years that can be shown.
	Year, PreviousYear, NextYear int
	Months                       []calendarMonth
}

type calendarMonth struct {
	time.Month
	// Blanks is the number of cells before the first day. Weeks begin on Monday.
	Blanks int
	Days   []calendarDay
}

type calendarDay struct {
	Number  int
	Holiday string
	// Note has the time of the first run and why it was moved, or why runs are not known.
	Note                                          string
	HasRun, IsMoved, IsClosed, IsUnknown, IsToday bool
}

func readSchedule(r *request) (*page, error) {
	status, err := r.client.Schedule(r.Context(), r.Query("name"))
	if err != nil {
		return nil, err
	}
	p := &schedulePage{request: r, Status: scheduleRow{status}}
	if p.IsHeld, err = r.client.HoldsSchedules(r.Context()); err != nil {
		return nil, err
	}
	timetable, unknown := calendar.Compile(status.GetSchedule().GetTimetable())
	if unknown != nil {
		timetable, p.Warning = nil, unknown.Error() // the coordinator may know zones and calendars that this program lacks
	} else if err := p.addTimetable(timetable, time.Now().In(timetable.Calendar().Location())); err != nil {
		return nil, err
	}
	p.Grid, err = readRunGrid(r, p.Status, timetable)
	return &page{Template: "schedule.html", Title: status.GetSchedule().GetName(), Data: p}, err
}

// CanRun reports whether to show the schedule's buttons.
func (p *schedulePage) CanRun() bool {
	return p.CanOperate() || p.CanChange() && p.Status.GetUser() == p.User
}

func (p *schedulePage) addTimetable(timetable *calendar.Timetable, now time.Time) error {
	year, err := strconv.Atoi(cmp.Or(p.Query("year"), strconv.Itoa(now.Year())))
	if err != nil || year < firstCalendarYear || year > calendar.LastYear {
		return p.invalid("year must be from %d to %d", firstCalendarYear, calendar.LastYear)
	}
	p.Year, p.Rule = year, timetable.String()
	if year > firstCalendarYear {
		p.PreviousYear = year - 1
	}
	if year < calendar.LastYear {
		p.NextYear = year + 1
	}
	warning, _ := timetable.Check(now) // the status says if it cannot fire
	p.Warning = finding.Sentence(warning)
	for month := time.January; month <= time.December; month++ {
		p.Months = append(p.Months, newCalendarMonth(timetable, year, month, timetable.Calendar().DayOf(now)))
	}
	for run, err := timetable.Next(now); err == nil && p.Status.GetNextTime() > 0 && len(p.Upcoming) < upcomingRuns; run, err = timetable.Next(run.Time) {
		p.Upcoming = append(p.Upcoming, run)
	}
	return nil
}

func newCalendarMonth(timetable *calendar.Timetable, year int, month time.Month, today calendar.Day) calendarMonth {
	m := calendarMonth{Month: month, Blanks: int(time.Date(year, month, 1, 0, 0, 0, 0, time.UTC).Weekday()+6) % 7}
	for day := calendar.NewDay(year, month, 1); day < calendar.NewDay(year, month+1, 1); day++ {
		d := calendarDay{Number: len(m.Days) + 1, IsToday: day == today}
		d.IsClosed, d.Holiday = timetable.Calendar().Closed(day)
		if run, err := timetable.FirstRunOn(day); err == nil {
			d.HasRun, d.IsMoved, d.Note = true, run.Reason != "", run.Time.Format("15:04 ")+run.Reason
		} else if !errors.Is(err, calendar.ErrEnded) {
			d.IsUnknown, d.Note = true, err.Error()
		}
		m.Days = append(m.Days, d)
	}
	return m
}

func scheduleAddress(name string) string { return "schedules/show?name=" + url.QueryEscape(name) }

func pauseSchedule(r *request) (next, notice string, err error) {
	_, err = r.client.PauseSchedule(r.Context(), r.FormValue("name"), true)
	return scheduleAddress(r.FormValue("name")), r.T("The schedule is paused."), err
}

func resumeSchedule(r *request) (next, notice string, err error) {
	_, err = r.client.PauseSchedule(r.Context(), r.FormValue("name"), false)
	return scheduleAddress(r.FormValue("name")), r.T("The schedule is active again."), err
}

// runSchedule asks for a run now, for one day, or for all days up to "until".
func runSchedule(r *request) (next, notice string, err error) {
	req := &volleyv1.RunScheduleRequest{Name: r.FormValue("name"), Day: r.FormValue("day"), Failed: r.FormValue("failed") != ""}
	if until := r.FormValue("until"); until != "" || req.GetFailed() {
		req.Day, req.From, req.Until = "", req.GetDay(), cmp.Or(until, req.GetDay())
	}
	runs, err := r.client.RunSchedule(r.Context(), req)
	if err == nil {
		r.session.RunTasks()
	}
	return scheduleAddress(req.GetName()), r.T("Runs requested: %d", len(runs)), err
}

func dropQueuedRuns(r *request) (next, notice string, err error) {
	runs, err := r.client.RunSchedule(r.Context(), &volleyv1.RunScheduleRequest{Name: r.FormValue("name"), Stop: true})
	return scheduleAddress(r.FormValue("name")), r.T("Queued runs dropped: %d", len(runs)), err
}
