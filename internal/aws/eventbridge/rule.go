// SPDX-License-Identifier: Apache-2.0

package eventbridge

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/text/syntaxerror"
)

// The detail-types of the events of AWS Batch.
const (
	StateChange  = "Batch Job State Change"
	QueueBlocked = "Batch Job Queue Blocked"
)

// maxRuleBytes is more than EventBridge takes for a pattern and an input together.
const maxRuleBytes = 64 << 10

// Rule is a rule with one of its targets, or a schedule. Its fields are those of CloudFormation.
type Rule struct {
	Name, GroupName, State                                             string
	ScheduleExpression, ScheduleExpressionTimezone, StartDate, EndDate string
	EventPattern                                                       any
	Target                                                             Target

	scope awsid.Scope
	// matches is nil without EventPattern.
	matches matcher
}

// Target is what a rule calls, and with what.
type Target struct {
	ID, ARN          string
	Input, InputPath string
	InputTransformer struct {
		InputPathsMap map[string]string
		InputTemplate string
	}
	// BatchParameters are members of a request of SubmitJob.
	BatchParameters object
}

// IsSubmitJob reports whether an ARN is the Scheduler's universal target for SubmitJob.
func IsSubmitJob(arn string) bool {
	return strings.HasSuffix(strings.ToLower(arn), ":scheduler:::aws-sdk:batch:submitjob")
}

// Parse reads and checks AwsRule.json.
func Parse(text string, scope awsid.Scope) (_ *Rule, err error) {
	if len(text) > maxRuleBytes {
		return nil, fmt.Errorf("it has more than %d KiB", maxRuleBytes>>10)
	}
	r := &Rule{scope: scope}
	if err := json.Unmarshal([]byte(text), r); err != nil {
		return nil, fmt.Errorf("read the rule: %w", err)
	}
	if r.State = strings.ToUpper(r.State); !slices.Contains([]string{"", "ENABLED", "DISABLED", "ENABLED_WITH_ALL_CLOUDTRAIL_MANAGEMENT_EVENTS"}, r.State) {
		return nil, fmt.Errorf("its State is %.40q: it must be ENABLED or DISABLED", r.State)
	}
	if r.EventPattern != nil {
		if r.matches, err = compilePattern(r.EventPattern); err != nil {
			return nil, fmt.Errorf("EventPattern: %w", err)
		}
	}
	return r, checkInput(&r.Target)
}

func checkInput(t *Target) error {
	inputs := []string{t.Input, t.InputPath, t.InputTransformer.InputTemplate}
	if len(slices.DeleteFunc(inputs, func(input string) bool { return input == "" })) > 1 {
		return errors.New("a target takes only one of Input, InputPath and InputTransformer")
	}
	for _, path := range append(slices.Sorted(maps.Values(t.InputTransformer.InputPathsMap)), cmp.Or(t.InputPath, "$")) {
		if !pathRE.MatchString(path) {
			return fmt.Errorf("%.200q is no path, such as $.detail.attempts[0].statusReason", path)
		}
	}
	return nil
}

// Disabled reports whether its state says so.
func (r *Rule) Disabled() bool { return r.State == "DISABLED" }

// ARN is that of the rule or schedule.
func (r *Rule) ARN() string {
	if IsSubmitJob(r.Target.ARN) {
		return r.scope.ServiceARN("scheduler", "schedule/"+cmp.Or(r.GroupName, "default")+"/"+r.Name)
	}
	return r.scope.ServiceARN("events", "rule/"+r.Name)
}

// MayMatch reports whether the pattern can match an event of AWS Batch of that type, whose job has that status.
// With ofChild, only the children of arrays count.
func (r *Rule) MayMatch(detailType, status string, ofChild bool) bool {
	detail := object{"status": status}
	if ofChild {
		detail["arrayProperties"] = object{"index": someLeaf{}, "size": absent{}}
	}
	known := object{"source": "aws.batch", "detail-type": detailType, "account": r.scope.Account, "region": r.scope.Region, "detail": detail}
	return r.matches != nil && r.matches(known, true)
}

// Message returns what the target gets for an event in JSON; "" if that does not match.
func (r *Rule) Message(eventJSON []byte) string {
	var event object
	if r.matches == nil || json.Unmarshal(eventJSON, &event) != nil || !r.matches(event, false) {
		return ""
	}
	return cmp.Or(r.inputFor(event), string(eventJSON))
}

// inputFor returns "" if the target has no input of its own.
func (r *Rule) inputFor(event object) string {
	switch t := &r.Target; {
	case IsSubmitJob(t.ARN):
		return expandTemplate(t.Input, object{
			"aws.scheduler.schedule-arn": r.ARN(), "aws.scheduler.scheduled-time": event["time"],
			"aws.scheduler.execution-id": event["id"], "aws.scheduler.attempt-number": 1,
		})
	case t.InputPath != "":
		return EncodeJSON(selectPath(event, t.InputPath))
	case t.InputTransformer.InputTemplate == "":
		return t.Input
	}
	envelope := maps.Clone(event)
	delete(envelope, "detail")
	variables := object{
		"aws.events.rule-arn": r.ARN(), "aws.events.rule-name": r.Name,
		"aws.events.event": envelope, "aws.events.event.json": event, "aws.events.event.ingestion-time": event["time"],
	}
	for name, path := range r.Target.InputTransformer.InputPathsMap {
		variables[name] = selectPath(event, path)
	}
	return expandTemplate(r.Target.InputTransformer.InputTemplate, variables)
}

// SubmitRequest returns the JSON of the SubmitJob that it calls at a scheduled time. id is the UUID of that firing. The
// names of members may begin with capitals.
func (r *Rule) SubmitRequest(id string, at time.Time) ([]byte, error) {
	input := r.inputFor(object{
		"version": "0", "id": id, "detail-type": "Scheduled Event", "source": "aws.events", "account": r.scope.Account,
		"time": at.UTC().Format(time.RFC3339), "region": r.scope.Region, "resources": []any{r.ARN()}, "detail": object{},
	})
	var request object
	if err := json.Unmarshal([]byte(cmp.Or(input, "{}")), &request); request == nil {
		if json.Valid([]byte(input)) {
			err = errors.New(`want one such as {"Parameters": {"name": "value"}}`)
		}
		return nil, fmt.Errorf("its input %.200q is no JSON object: %w", input, syntaxerror.ExplainJSON(input, err))
	}
	if !IsSubmitJob(r.Target.ARN) {
		// These overrule the input: their small letters come later in the JSON.
		maps.Copy(request, r.Target.BatchParameters)
		request["jobQueue"] = r.Target.ARN
	}
	return json.Marshal(request)
}
