// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/aws/eventbridge"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// defaultRegion is in the events that no rule has asked for.
const defaultRegion = "us-east-1"

// RuleRunner makes the jobs and the messages of EventBridge's rules, for a coordinator's schedules and receivers.
// Its errors are gRPC statuses.
type RuleRunner struct{ reader *jobReader }

// NewRuleRunner takes a connection on which all jobs and definitions may be read.
func NewRuleRunner(conn grpc.ClientConnInterface) *RuleRunner {
	return &RuleRunner{reader: &jobReader{api: NewService(conn).api}}
}

// parseRule takes nil for an empty rule.
func (r *RuleRunner) parseRule(ctx context.Context, stored *volleyv1.AwsRule) (*Call, *eventbridge.Rule, error) {
	settings, err := r.reader.api.aws.GetAwsSettings(ctx, &volleyv1.GetAwsSettingsRequest{})
	if err != nil {
		return nil, nil, err
	}
	call := newCall(settings, cmp.Or(stored.GetRegion(), defaultRegion))
	rule, err := eventbridge.Parse(cmp.Or(stored.GetJson(), "{}"), call.Scope)
	if err != nil {
		return nil, nil, status.Error(codes.InvalidArgument, err.Error())
	}
	return call, rule, nil
}

// ScheduledSpec returns the job that SubmitJob would make now of the rule's request for a nominal time.
func (r *RuleRunner) ScheduledSpec(ctx context.Context, stored *volleyv1.AwsRule, at time.Time) (*volleyv1.JobSpec, error) {
	call, rule, err := r.parseRule(ctx, stored)
	if err != nil {
		return nil, err
	}
	var request submitJobRequest
	body, err := rule.SubmitRequest(eventUUID(call.JobPrefix, rule.ARN()+at.UTC().String()), at)
	if err == nil {
		err = json.Unmarshal(body, &request)
	}
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	spec, err := (&jobSubmitter{api: r.reader.api}).makeSpec(ctx, call, &request)
	if refusal, ok := errors.AsType[*Error](err); ok {
		return nil, status.Error(codes.FailedPrecondition, refusal.Message)
	}
	return spec, err
}

// Messages returns what the rule's target gets for each event, or "". Without a rule that is the event, as from
// [EventWriter.AppendEvents]. An event from RUNNABLE to RUNNABLE says that the job blocks its queue.
func (r *RuleRunner) Messages(ctx context.Context, stored *volleyv1.AwsRule, events []*volleyv1.Event) ([]string, error) {
	call, rule, err := r.parseRule(ctx, stored)
	if err != nil {
		return nil, err
	}
	messages := make([]string, len(events))
	err = (&EventWriter{call: call, reader: r.reader}).eachEvent(ctx, events, func(n int, event []byte) {
		if stored == nil {
			messages[n] = string(event)
		} else {
			messages[n] = rule.Message(event)
		}
	})
	return messages, err
}
