// SPDX-License-Identifier: Apache-2.0

package console

import (
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type scheduleRow struct{ *volleyv1.ScheduleStatus }

func (s scheduleRow) FullName() string { return render.FullScheduleName(s.ScheduleStatus) }

func (s scheduleRow) State() string { return render.ScheduleState(s.ScheduleStatus) }

func (s scheduleRow) LastRun() *volleyv1.ScheduleRun { return render.LastScheduleRun(s.ScheduleStatus) }

type schedulesPage struct {
	listPage[scheduleRow]
	IsHeld bool
}

func readSchedules(r *request) (*page, error) {
	schedules, err := r.client.Schedules(r.Context())
	if err != nil {
		return nil, err
	}
	rows := make([]scheduleRow, len(schedules))
	for i, s := range schedules {
		rows[i] = scheduleRow{s}
	}
	isHeld, err := r.client.HoldsSchedules(r.Context())
	return &page{Template: "schedules.html", Title: r.T("Schedules"), Data: schedulesPage{newListPage(r, rows, pagedRows), isHeld}}, err
}
