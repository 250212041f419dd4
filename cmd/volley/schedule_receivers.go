// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// receiversOfSchedule returns those that its job or one of its steps names, sorted.
func receiversOfSchedule(s *volleyv1.ScheduleStatus) (names []string) {
	spec := s.GetSchedule().GetSpec()
	for _, step := range slices.Concat([]*volleyv1.FlowStep{{Spec: spec}}, spec.GetFlow().GetSteps()) {
		for _, ask := range step.GetSpec().GetNotify() {
			names = append(names, ask.GetTo())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func warnOfMissingReceivers(ctx context.Context, a *app, s *session, schedule *volleyv1.ScheduleStatus) {
	receivers, err := s.Receivers(ctx)
	if err != nil { // the schedule can be shown without them
		return
	}
	for _, name := range receiversOfSchedule(schedule) {
		if !slices.ContainsFunc(receivers, func(r *volleyv1.ReceiverStatus) bool { return r.GetReceiver().GetName() == name }) {
			a.showWarnings(finding.ReceiverMissing.New(name, fmt.Sprintf("there is no receiver %s: its messages are lost until `volley notify create %[1]s`", name)))
		}
	}
}

// warnOfSchedulesNaming passes over what it cannot read: the receiver is deleted anyway.
func warnOfSchedulesNaming(ctx context.Context, a *app, s *session, receiver string) {
	list, _ := s.Schedules(ctx)
	for _, listed := range list {
		name := render.FullScheduleName(listed)
		whole, _ := s.Schedule(ctx, name) // the list has no jobs
		if slices.Contains(receiversOfSchedule(whole), receiver) {
			a.showWarnings(finding.ReceiverMissing.New(receiver, fmt.Sprintf("schedule %s still names %s: those messages will be lost", strings.TrimPrefix(name, "/"), receiver)))
		}
	}
}
