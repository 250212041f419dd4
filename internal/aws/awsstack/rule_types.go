// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"context"
	"encoding/json"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/aws/eventbridge"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Each target of a rule becomes one of these. Their request is the JSON of an AwsRule.
var (
	scheduleType = &resourceType{
		nativeName: "Volley::Schedule", kind: "schedule",
		describe: describeSchedule, create: putSchedule, remove: removeSchedule,
		update: func(ctx context.Context, api batchAPI, name string, _, request object) error {
			return putSchedule(ctx, api, name, request)
		},
	}
	receiverType = &resourceType{
		nativeName: "Volley::Receiver", kind: "receiver",
		describe: describeReceiver, create: putReceiver, remove: removeReceiver,
		update: func(ctx context.Context, api batchAPI, name string, _, request object) error {
			return putReceiver(ctx, api, name, request)
		},
	}
)

// parseRule returns a request as it is stored, and what it says.
func parseRule(scope awsid.Scope, request object) (*volleyv1.AwsRule, *eventbridge.Rule, error) {
	text := eventbridge.EncodeJSON(request)
	rule, err := eventbridge.Parse(text, scope)
	return &volleyv1.AwsRule{Json: text, Region: scope.Region}, rule, err
}

// describeRule takes nil for a schedule or receiver that no rule has made. That counts as disabled, so it is repaired.
func describeRule(stored *volleyv1.AwsRule) object {
	var live object
	if json.Unmarshal([]byte(stored.GetJson()), &live) != nil || live == nil {
		return object{"state": "DISABLED"}
	}
	return live
}

// scheduleOfNoUser keeps a schedule of the caller's with the same name from being meant.
func scheduleOfNoUser(name string) string { return "/" + name }

func describeSchedule(ctx context.Context, api batchAPI, name string) (object, error) {
	r, err := api.schedules.GetSchedule(ctx, &volleyv1.GetScheduleRequest{Name: scheduleOfNoUser(name)})
	if status.Code(err) == codes.NotFound {
		return nil, nil //nolint:nilnil // see resourceType.describe
	}
	schedule := r.GetStatus().GetSchedule()
	live := describeRule(schedule.GetAws())
	if live["state"] = "ENABLED"; schedule.GetPaused() || schedule.GetAws() == nil {
		live["state"] = "DISABLED"
	}
	return live, err
}

func timetableOf(rule *eventbridge.Rule) *volleyv1.Timetable {
	t := &volleyv1.Timetable{Cron: rule.ScheduleExpression, Calendar: &volleyv1.BusinessCalendar{Zone: rule.ScheduleExpressionTimezone}}
	if !strings.HasPrefix(t.GetCron(), "at(") { // for which the Scheduler ignores them
		t.From, t.Until = rule.StartDate, rule.EndDate
	}
	return t
}

func putSchedule(ctx context.Context, api batchAPI, name string, request object) error {
	stored, rule, err := parseRule(api.Scope, request)
	if err != nil {
		return err
	}
	_, err = api.schedules.PutSchedule(ctx, &volleyv1.PutScheduleRequest{Schedule: &volleyv1.Schedule{
		Name: name, Aws: stored, Timetable: timetableOf(rule), Overlap: volleyv1.Overlap_OVERLAP_ALL, Paused: rule.Disabled(),
	}})
	return err
}

func removeSchedule(ctx context.Context, api batchAPI, name string, _ object) error {
	_, err := api.schedules.DeleteSchedule(ctx, &volleyv1.DeleteScheduleRequest{Name: scheduleOfNoUser(name)})
	return err
}

func describeReceiver(ctx context.Context, api batchAPI, name string) (object, error) {
	r, err := api.receivers.ListReceivers(ctx, &volleyv1.ListReceiversRequest{})
	for _, listed := range r.GetReceivers() {
		if listed.GetReceiver().GetName() == name {
			return describeRule(listed.GetReceiver().GetAws()), nil
		}
	}
	return nil, err
}

// selectEvents notes which events can match, so that the coordinator keeps no others for the receiver. It reports whether any can.
func selectEvents(stored *volleyv1.AwsRule, rule *eventbridge.Rule) bool {
	mayMatch := func(s volleyv1.JobState, ofChild bool) bool {
		return rule.MayMatch(eventbridge.StateChange, strings.TrimPrefix(s.String(), "JOB_STATE_"), ofChild)
	}
	for s := volleyv1.JobState_JOB_STATE_PENDING; s <= volleyv1.JobState_JOB_STATE_FAILED; s++ {
		if mayMatch(s, false) || mayMatch(awsid.State(s, true, false), false) || mayMatch(awsid.State(s, false, true), false) {
			stored.States = append(stored.States, int32(s))
		}
		stored.Tasks = stored.GetTasks() || mayMatch(s, true)
	}
	stored.Blocked = rule.MayMatch(eventbridge.QueueBlocked, "RUNNABLE", false)
	return stored.GetBlocked() || len(stored.GetStates()) > 0
}

func putReceiver(ctx context.Context, api batchAPI, name string, request object) error {
	stored, rule, err := parseRule(api.Scope, request)
	if err != nil {
		return err
	}
	if !rule.Disabled() {
		selectEvents(stored, rule)
	}
	channel := &volleyv1.Channel{Format: "aws", Kind: &volleyv1.Channel_Sns{Sns: &volleyv1.SnsChannel{TopicArn: rule.Target.ARN}}}
	_, err = api.receivers.PutReceiver(ctx, &volleyv1.PutReceiverRequest{Receiver: &volleyv1.Receiver{Name: name, Aws: stored, Channel: channel}})
	return err
}

func removeReceiver(ctx context.Context, api batchAPI, name string, _ object) error {
	_, err := api.receivers.DeleteReceiver(ctx, &volleyv1.DeleteReceiverRequest{Name: name})
	return err
}
