// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFailureNamesTheLastAnswersOfOneLimit(t *testing.T) {
	t.Parallel()
	var answers []*volleyv1.BlamedAnswer
	for answer := range strings.FieldsSeq("llm/a llm/b llm/c search/d llm/e llm/f") {
		limit, name, _ := strings.Cut(answer, "/")
		answers = append(answers, &volleyv1.BlamedAnswer{Key: &volleyv1.AnswerKey{Limit: limit}, Name: name})
	}
	if got := describeBlame(answers); !strings.Contains(got, "`volley limit forget llm b c e f`") {
		t.Errorf("got %v", got)
	}
}

func TestWhichEndsAreThoseOfTheProgramItself(t *testing.T) {
	t.Parallel()
	const failed = volleyv1.Outcome_OUTCOME_FAILED
	for name, tc := range map[string]struct {
		end  Result
		want bool
	}{
		"success":             {Result{}, true},
		"an error":            {Result{Outcome: failed, ExitCode: 1}, true},
		"a signal":            {Result{Outcome: failed, ExitCode: 137, signalled: true}, false},
		"a signal to a child": {Result{Outcome: failed, ExitCode: 143}, false},
		"the command timeout": {Result{Outcome: failed, ExitCode: 124}, false},
		"the job's timeout":   {Result{Outcome: volleyv1.Outcome_OUTCOME_TIMED_OUT, ExitCode: 1}, false},
		"preemption":          {Result{Outcome: volleyv1.Outcome_OUTCOME_KILLED, ExitCode: 1}, false},
		"a requeue":           {Result{Outcome: failed, ExitCode: 1, requeueRequested: true}, false},
		"a lost process":      {Result{Lost: true}, false},
	} {
		if got := hasEndedByItself(&tc.end); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
