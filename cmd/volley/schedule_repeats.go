// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// listEarlierRuns returns the runs that a request may start anew.
func listEarlierRuns(ctx context.Context, s *session, schedule *volleyv1.ScheduleStatus, req *volleyv1.RunScheduleRequest) (runs []*volleyv1.ScheduleRun) {
	from, until := cmp.Or(req.GetDay(), req.GetFrom()), cmp.Or(req.GetDay(), req.GetUntil())
	if from == "" {
		return schedule.GetHistory()
	}
	// Without an answer, only a reason is lost.
	list, _ := s.ScheduleRuns(ctx, &volleyv1.ListScheduleRunsRequest{Name: req.GetName(), From: from, Until: until, Limit: math.MaxUint32})
	for _, detail := range list.GetRuns() {
		runs = append(runs, detail.GetRun())
	}
	return runs
}

// addRepeatedJobs names, in the reason of each new run, the job whose work it begins anew.
func addRepeatedJobs(earlier, runs []*volleyv1.ScheduleRun) {
	for _, run := range runs {
		if job := state.FindRun(&volleyv1.ScheduleStatus{History: earlier}, run).GetJob(); job != 0 {
			run.Reason = strings.TrimSuffix(fmt.Sprintf("repeats job %d; %s", job, run.GetReason()), "; ")
		}
	}
}
