// SPDX-License-Identifier: Apache-2.0

package usagereport

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/gpuname"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MonthLayout is how a month is written, for package time.
const MonthLayout = "2006-01"

const daySeconds = 24 * 3600

// Groupings are the values of GetUsageRequest.by.
var Groupings = [...]string{"day", "month", "user", "group", "queue", "gpu_model"}

// nameField returns the field of a row for one of the Groupings.
func nameField(row *volleyv1.UsageRow, grouping string) *string {
	return [...]*string{&row.Day, &row.Month, &row.User, &row.Group, &row.Queue, &row.GpuModel}[slices.Index(Groupings[:], grouping)]
}

// NameOf returns the value that a row has for one of the Groupings.
func NameOf(row *volleyv1.UsageRow, grouping string) string { return *nameField(row, grouping) }

// ParseMonth returns the start of a month that is written as 2027-01, "this" or "last".
func ParseMonth(month string, now time.Time) (time.Time, error) {
	year, current, _ := now.UTC().Date()
	if back := slices.Index([]string{"this", "last"}, month); back >= 0 {
		return time.Date(year, current-time.Month(back), 1, 0, 0, 0, 0, time.UTC), nil
	}
	start, err := time.Parse(MonthLayout, month)
	if err != nil {
		return start, fmt.Errorf("%q is no month: want this, last, or one like 2027-01", month)
	}
	return start, nil
}

// DaysOfMonth returns the first and the last day of a result of ParseMonth.
func DaysOfMonth(start time.Time) (first, last string) {
	return start.Format(time.DateOnly), start.AddDate(0, 1, -1).Format(time.DateOnly)
}

// parseDay returns days since 1970.
func parseDay(which, day string, ifEmpty int64) (int64, error) {
	if day == "" {
		return ifEmpty, nil
	}
	start, err := time.Parse(time.DateOnly, day)
	if err != nil {
		return 0, fmt.Errorf("the %s day, %q, is no date: want one like 2027-01-31", which, day)
	}
	return start.Unix() / daySeconds, nil
}

// rowNames has a row's values in the order of GetUsageRequest.by.
type rowNames [len(Groupings)]string

// Query adds up the rows that a request asks for.
type Query struct {
	request           *volleyv1.GetUsageRequest
	firstDay, lastDay int64
	rows              map[rowNames]*volleyv1.UsageRow
}

// NewQuery checks a request. Its errors are for users.
func NewQuery(request *volleyv1.GetUsageRequest) (*Query, error) {
	first, err := parseDay("first", request.GetFirstDay(), math.MinInt64)
	if err != nil {
		return nil, err
	}
	last, err := parseDay("last", request.GetLastDay(), math.MaxInt64)
	if err != nil {
		return nil, err
	}
	if first > last {
		return nil, fmt.Errorf("the first day, %s, is after the last, %s", request.GetFirstDay(), request.GetLastDay())
	}
	for n, by := range request.GetBy() {
		if !slices.Contains(Groupings[:], by) {
			return nil, fmt.Errorf("there are no totals by %q: want some of %s", by, strings.Join(Groupings[:], ", "))
		}
		if slices.Contains(request.GetBy()[:n], by) {
			return nil, fmt.Errorf("totals by %s are asked for twice", by)
		}
	}
	return &Query{request, first, last, map[rowNames]*volleyv1.UsageRow{}}, nil
}

// CoversDay reports whether a day since 1970 counts.
func (q *Query) CoversDay(day int64) bool { return day >= q.firstDay && day <= q.lastDay }

// CoversNames reports whether totals with these names count. A model is matched by words, like that of a job.
func (q *Query) CoversNames(user, group, queue, model string) bool {
	if wanted := q.request.GetGpuModel(); wanted != "" && !gpuname.IsOfModel(model, wanted) {
		return false
	}
	allows := func(wanted, name string) bool { return wanted == "" || wanted == name }
	return allows(q.request.GetUser(), user) && allows(q.request.GetGroup(), group) && allows(q.request.GetQueue(), queue)
}

// AddDay adds totals that the query covers, and sets their day and month.
func (q *Query) AddDay(day int64, totals *volleyv1.UsageRow) {
	totals.Day = time.Unix(day*daySeconds, 0).UTC().Format(time.DateOnly)
	totals.Month = totals.Day[:len(MonthLayout)]
	var names rowNames
	for n, by := range q.request.GetBy() {
		names[n] = NameOf(totals, by)
	}
	row := q.rows[names]
	if row == nil {
		row = &volleyv1.UsageRow{}
		for n, by := range q.request.GetBy() {
			*nameField(row, by) = names[n]
		}
		q.rows[names] = row
	}
	addFigures(row, totals)
}

// Response returns what was added. since is GetUsageResponse.counted_since.
func (q *Query) Response(since int64) *volleyv1.GetUsageResponse {
	out := &volleyv1.GetUsageResponse{
		Total: &volleyv1.UsageRow{}, CountedSince: since, FirstDay: q.request.GetFirstDay(), LastDay: q.request.GetLastDay(), TimeZone: "UTC",
	}
	for _, names := range slices.SortedFunc(maps.Keys(q.rows), func(a, b rowNames) int { return slices.Compare(a[:], b[:]) }) {
		out.Rows = append(out.Rows, q.rows[names])
		addFigures(out.Total, q.rows[names])
	}
	return out
}

func addFigures(sum, more *volleyv1.UsageRow) {
	sum.GpuHeldHours += more.GetGpuHeldHours()
	sum.GpuMeasuredHours += more.GetGpuMeasuredHours()
	sum.GpuBusyHours += more.GetGpuBusyHours()
	sum.CpuHeldHours += more.GetCpuHeldHours()
	sum.CpuBusyHours += more.GetCpuBusyHours()
	sum.WaitedHours += more.GetWaitedHours()
	sum.Cost += more.GetCost()
	sum.Attempts += more.GetAttempts()
}
