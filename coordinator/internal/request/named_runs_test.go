// SPDX-License-Identifier: Apache-2.0

package request

import (
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// parseFiring reads a day and hour of 2020, "01-31T02". A leading "+" makes it a manual run.
func parseFiring(t *testing.T, schedule, text string) *volleyv1.Firing {
	t.Helper()
	text, isManual := strings.CutPrefix(text, "+")
	at, err := time.Parse("2006-01-02T15", "2020-"+text)
	if err != nil {
		t.Fatal(err)
	}
	firing := &volleyv1.Firing{User: "ann", Schedule: schedule, Day: at.Format(time.DateOnly), Time: at.UnixMilli()}
	if isManual {
		firing.Time, firing.StandsFor = at.AddDate(1, 0, 0).UnixMilli(), at.UnixMilli()
	}
	return firing
}

func TestNameMeansTheRunOfItsOwnTime(t *testing.T) {
	t.Parallel()
	const daily, hourly, monthly = "0 2 * * *", "0 * * * *", "0 2 1 * *"
	for name, c := range map[string]struct {
		cron, runs, own string
		want            uint64
		warning         string
	}{
		"backfill":              {daily, "01-01T02 01-02T02", "01-01T03", 1, ""},
		"manual runs":           {daily, "+01-01T02 +01-02T02", "+01-01T03", 1, ""},
		"after a backfill":      {daily, "01-02T02 01-01T02", "01-02T03", 1, ""},
		"last attempt":          {daily, "01-01T02 01-02T02 +01-01T02", "01-01T03", 3, ""},
		"later in the same day": {daily, "01-01T02 01-02T02", "01-02T01", 2, ""},
		"moved to a later time": {daily, "01-01T01", "01-01T03", 1, ""},
		"not due yet":           {daily, "05-31T02", "06-01T01", 1, ""},
		"daily on monthly":      {monthly, "01-01T02 02-01T02", "01-31T03", 1, ""},
		"hourly on hourly":      {hourly, "01-01T02 01-01T03 01-01T04", "01-01T03", 2, ""},
		"a day on hourly":       {hourly, "01-01T23 01-02T00", "+01-01T03", 1, ""},
		"stale day":             {daily, "01-01T02 01-03T02", "01-02T03", 1, "train has no job for 2020-01-02, so this run takes its job 1, which is for 2020-01-01"},
		"stale hour":            {hourly, "01-01T02", "01-01T03", 1, "no job for 2020-01-01 03:00"},
		"stale month":           {monthly, "+01-15T00", "02-10T03", 1, "no job for 2020-02-01"},
		"only later runs":       {daily, "01-02T02 01-03T02", "01-01T03", 2, "which is for 2020-01-03"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := namesakes{state.New(), t}
			schedule := &volleyv1.Schedule{Name: "train", Timetable: &volleyv1.Timetable{Cron: c.cron}, Spec: &volleyv1.JobSpec{SubmitDir: "/a"}}
			n.mustApply(&journalv1.Entry{Op: &journalv1.Entry_SchedulePut{SchedulePut: &volleyv1.ScheduleStatus{User: "ann", Schedule: schedule}}})
			for _, user := range []string{"ann", "bob"} {
				for run := range strings.FieldsSeq(c.runs) {
					spec := &volleyv1.JobSpec{Name: "train", Run: "true", SubmitDir: "/a", Firing: parseFiring(t, "train", run)}
					n.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: 1, User: user}}})
				}
			}
			spec := scoreSpec()
			BindScheduleNames(n.State, ann, spec)
			spec.Firing = parseFiring(t, "score", c.own)
			n.wantMeant(spec, c.want)
			found := WarnOfOtherRuns(n.State, ann, spec, time.Date(2020, 6, 1, 1, 0, 0, 0, time.UTC))
			if len(found) > 0 {
				findingtest.WantKind(t, finding.DependencyOfOtherRun, found...)
			}
			got := findingtest.Lines(found...)
			if !strings.Contains(got, c.warning) || (got == "") != (c.warning == "") {
				t.Errorf("got the warning %q, want %q", got, c.warning)
			}
		})
	}
}
