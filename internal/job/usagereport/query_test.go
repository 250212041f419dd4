// SPDX-License-Identifier: Apache-2.0

package usagereport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestParseMonth(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 2, 1, 3, 0, 0, 0, time.FixedZone("Tokyo", 9*3600)) // still January in UTC
	for month, want := range map[string]string{"this": "2027-01-01 2027-01-31", "last": "2026-12-01 2026-12-31", "2028-02": "2028-02-01 2028-02-29"} {
		start, err := ParseMonth(month, now)
		if first, last := DaysOfMonth(start); err != nil || first+" "+last != want {
			t.Errorf("%s: %s to %s, %v", month, first, last, err)
		}
	}
}

func TestBadRequestsAreNamed(t *testing.T) {
	t.Parallel()
	for want, request := range map[string]*volleyv1.GetUsageRequest{
		`first day, "2027-02-30", is no date`: {FirstDay: "2027-02-30"},
		`last day, "1/2/27", is no date`:      {LastDay: "1/2/27"},
		"2027-01-02, is after the last":       {FirstDay: "2027-01-02", LastDay: "2027-01-01"},
		`no totals by "node"`:                 {By: []string{"node"}},
		"by day are asked for twice":          {By: []string{"day", "user", "day"}},
	} {
		if _, err := NewQuery(request); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestRowsAreChosenAddedAndExported(t *testing.T) {
	t.Parallel()
	by := []string{"month", "user"}
	q, err := NewQuery(&volleyv1.GetUsageRequest{FirstDay: "1970-01-30", LastDay: "1970-02-01", By: by, GpuModel: "h200"})
	if err != nil {
		t.Fatal(err)
	}
	for day := range int64(60) {
		for user, model := range map[string]string{"ann": "NVIDIA H200", "=SUM(1,2)": "NVIDIA H200", "bob": "NVIDIA A100", "cy": ""} {
			if q.CoversDay(day) && q.CoversNames(user, "", "default", model) {
				q.AddDay(day, &volleyv1.UsageRow{User: user, GpuHeldHours: 3, GpuMeasuredHours: 2, GpuBusyHours: 1, CpuHeldHours: 5, CpuBusyHours: 4, WaitedHours: 6, Cost: 1e-6, Attempts: 7})
			}
		}
	}
	const want = `month,user,gpu_held_hours,gpu_measured_hours,gpu_busy_hours,cpu_held_hours,cpu_busy_hours,waited_hours,cost,attempts
1970-01,"'=SUM(1,2)",6,4,2,10,8,12,0.000002,14
1970-01,ann,6,4,2,10,8,12,0.000002,14
1970-02,"'=SUM(1,2)",3,2,1,5,4,6,0.000001,7
1970-02,ann,3,2,1,5,4,6,0.000001,7
`
	report := q.Response(1)
	var got strings.Builder
	if err := WriteCSV(&got, by, report.GetRows()); err != nil || got.String() != want {
		t.Errorf("%v\n%s", err, &got)
	}
	if total := report.GetTotal(); total.GetGpuHeldHours() != 18 || FormatLoad(total) != "50%" {
		t.Errorf("total: %v", total)
	}
}
