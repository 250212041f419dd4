// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/usagereport"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// readUsage answers GetUsage. It only copies days in the engine's goroutine, since adding up years takes longer.
func readUsage(ctx context.Context, engine Engine, req *volleyv1.GetUsageRequest) (*volleyv1.GetUsageResponse, error) {
	query, err := usagereport.NewQuery(req)
	if err != nil {
		return nil, request.Invalid("%v", err)
	}
	var copies []usageCopy
	var since int64
	if err := engine.View(ctx, func(st *state.State) {
		since = st.Usage().Since()
		copies = copyUsage(st, query)
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	for _, c := range copies {
		for _, day := range c.days {
			query.AddDay(day.Day, usageRowOf(c.key, day))
		}
	}
	return query.Response(since), nil
}

type usageCopy struct {
	key  state.UsageKey
	days []state.UsageDay
}

func copyUsage(st *state.State, query *usagereport.Query) (copies []usageCopy) {
	for key, days := range st.Usage().Days(time.Now().UnixMilli()) {
		if !query.CoversNames(key.User, key.Group, key.Queue, key.GPUModel) {
			continue
		}
		c := usageCopy{key: key}
		for n := range days {
			if query.CoversDay(days[n].Day) {
				c.days = append(c.days, days[n])
			}
		}
		copies = append(copies, c)
	}
	return copies
}

func usageRowOf(key state.UsageKey, day state.UsageDay) *volleyv1.UsageRow {
	hours := func(amount int, unit time.Duration) float64 {
		return float64(day.Amounts[amount]) * unit.Hours()
	}
	return &volleyv1.UsageRow{
		User: key.User, Group: key.Group, Queue: key.Queue, GpuModel: key.GPUModel,
		GpuHeldHours:     hours(state.GPUHeldUS, time.Microsecond),
		GpuMeasuredHours: hours(state.GPUMeasuredUS, time.Microsecond),
		GpuBusyHours:     hours(state.GPUBusyUS, time.Microsecond),
		CpuHeldHours:     hours(state.CPUHeldUS, time.Microsecond),
		CpuBusyHours:     hours(state.CPUBusyUS, time.Microsecond),
		WaitedHours:      hours(state.WaitedMS, time.Millisecond),
		Cost:             day.Cost,
		Attempts:         day.Amounts[state.AttemptsStarted],
	}
}
