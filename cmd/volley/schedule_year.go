// SPDX-License-Identifier: Apache-2.0

package main

import (
	"time"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/job/flow"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkYearAhead plays a year of firings, and returns what does not fit. steps may be nil. What is invalid is
// reported by others.
func checkYearAhead(source string, spec *volleyv1.Timetable, steps *volleyv1.Flow, from time.Time) []*volleyv1.Finding {
	timetable, err := calendar.Compile(spec)
	if err != nil {
		return nil
	}
	year, err := calendar.NewYear(timetable, from)
	if err != nil {
		return nil
	}
	warnings := year.Warnings()
	if graph, err := flow.Compile(steps); err == nil {
		warnings = append(warnings, flow.CheckYear(graph, year)...)
	}
	for _, warning := range warnings {
		warning.Position = &volleyv1.FilePosition{File: source}
	}
	return warnings
}
