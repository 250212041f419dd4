// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"encoding/json"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	defaultMaxAttempts = 10
	maxEvaluateOnExit  = 5
)

type retryStrategy struct {
	Attempts       *int32           `json:"attempts,omitzero"`
	EvaluateOnExit []evaluateOnExit `json:"evaluateOnExit,omitzero"`
}

type evaluateOnExit struct {
	Action         retryAction `json:"action"`
	OnExitCode     string      `json:"onExitCode,omitzero"`
	OnReason       string      `json:"onReason,omitzero"`
	OnStatusReason string      `json:"onStatusReason,omitzero"`
}

// retryAction is in lower case, in which AWS gives it back.
type retryAction string

func (a *retryAction) UnmarshalJSON(data []byte) error {
	var text string
	err := json.Unmarshal(data, &text)
	*a = retryAction(strings.ToLower(text))
	return err
}

var retryActions = map[retryAction]volleyv1.RetryAction{
	"retry": volleyv1.RetryAction_RETRY_ACTION_RETRY,
	"exit":  volleyv1.RetryAction_RETRY_ACTION_EXIT,
}

// nativeRetry returns the native rules. s may be nil, and so may the result.
func (s *retryStrategy) nativeRetry(settings *volleyv1.AwsSettings) (out *volleyv1.Retry, err error) {
	if s == nil || s.Attempts == nil && len(s.EvaluateOnExit) == 0 {
		return out, nil
	}
	switch most := cmp.Or(settings.GetMaxAttempts(), defaultMaxAttempts); {
	case s.Attempts == nil:
		return nil, clientError("RetryAttempts must be provided with retry strategy.")
	case *s.Attempts < 1 || uint32(*s.Attempts) > most:
		return nil, clientError("retryStrategy.attempts must be between 1 and %d, got %d", most, *s.Attempts)
	case len(s.EvaluateOnExit) > maxEvaluateOnExit:
		return nil, clientError("Up to %d evaluateOnExit conditions can be specified, got %d", maxEvaluateOnExit, len(s.EvaluateOnExit))
	}
	out = &volleyv1.Retry{Attempts: *s.Attempts}
	for _, e := range s.EvaluateOnExit {
		rule := &volleyv1.RetryRule{OnExitCode: e.OnExitCode, OnReason: e.OnReason, OnStatusReason: e.OnStatusReason, Action: retryActions[e.Action]}
		if rule.GetAction() == volleyv1.RetryAction_RETRY_ACTION_UNSPECIFIED {
			return nil, clientError("evaluateOnExit: the action %.40q must be RETRY or EXIT", e.Action)
		}
		if e.OnExitCode+e.OnReason+e.OnStatusReason == "" {
			return nil, clientError("EvaluateOnExit should contain at least one of onExitCode, onReason or onStatusReason.")
		}
		out.Rules = append(out.Rules, rule)
	}
	return out, nil
}

// retryStrategyOf returns nil for nil.
func retryStrategyOf(r *volleyv1.Retry) *retryStrategy {
	if r == nil {
		return nil
	}
	s := &retryStrategy{Attempts: new(max(r.GetAttempts(), 1)), EvaluateOnExit: []evaluateOnExit{}}
	for _, rule := range r.GetRules() {
		e := evaluateOnExit{Action: "retry", OnExitCode: rule.GetOnExitCode(), OnReason: rule.GetOnReason(), OnStatusReason: rule.GetOnStatusReason()}
		if rule.GetAction() == volleyv1.RetryAction_RETRY_ACTION_EXIT {
			e.Action = "exit"
		}
		s.EvaluateOnExit = append(s.EvaluateOnExit, e)
	}
	return s
}
