// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRulesMatchWhatIsShown: a rule may have AWS Batch's text or the one that people are
// shown, with a * or without. The rules of older jobs go on as they did.
func TestRulesMatchWhatIsShown(t *testing.T) {
	t.Parallel()
	three, killed := int32(3), int32(137)
	for _, tc := range []struct {
		status, detail string
		exit           *int32
		old            []string // texts that always matched; the others are shown
	}{
		{reasonExited, "", &three, []string{"Essential container*"}},
		{reasonExited, why.OutOfMemory, &killed, []string{"OutOfMemoryError*"}},
		{reasonTimedOut, "", nil, []string{reasonTimedOut}},
		{hostReason("n1"), "", nil, []string{"Host EC2*"}},
		{reasonNotStarted, `command "trian" not found`, nil, []string{"Task failed*", `command "trian" not found`}},
	} {
		exit := uint16(noExit)
		if tc.exit != nil {
			exit = uint16(*tc.exit)
		}
		ends := func(shown bool, rule *volleyv1.RetryRule) bool {
			rule.Action = volleyv1.RetryAction_RETRY_ACTION_EXIT
			return !retryPolicy{&volleyv1.Retry{Attempts: 3, Rules: []*volleyv1.RetryRule{rule}}, shown, false}.shouldRetry(1, tc.status, tc.detail, exit)
		}
		for _, shown := range []bool{false, true} {
			for _, text := range tc.old {
				if !ends(shown, &volleyv1.RetryRule{OnStatusReason: text}) && !ends(shown, &volleyv1.RetryRule{OnReason: text}) {
					t.Errorf("%q does not match %q, %q (shown %v)", text, tc.status, tc.detail, shown)
				}
			}
		}
		for _, text := range []string{why.Short(tc.exit, tc.detail, tc.status), why.Full(tc.exit, tc.detail, tc.status)} {
			for _, rule := range []*volleyv1.RetryRule{{OnReason: text}, {OnStatusReason: text}, {OnReason: text[:len(text)-1] + "*"}} {
				if !ends(true, rule) {
					t.Errorf("%v does not match %q, %q", rule, tc.status, tc.detail)
				}
			}
			if text != tc.detail && ends(false, &volleyv1.RetryRule{OnReason: text}) {
				t.Errorf("an older job's rule %q matches now", text)
			}
		}
		if ends(true, &volleyv1.RetryRule{OnReason: "something else"}) {
			t.Error("something else matches")
		}
	}
}

// TestRulesIgnoreRemarks: a rule with an exact reason matches whatever remarks a worker has added.
func TestRulesIgnoreRemarks(t *testing.T) {
	t.Parallel()
	const remark = "; " + why.NeverCommitted
	for _, tc := range []struct {
		pattern, detail string
		want            bool
	}{
		{why.OutOfMemory, why.OutOfMemory + remark, true},
		{why.Exit(3), why.Exit(3) + "; " + why.RestoredOutputs, true},
		{why.OutOfMemory, why.OutOfMemory + "; another" + remark, true},
		{why.OutOfMemory + "; another", why.OutOfMemory + "; another" + remark, true},
		{why.OutOfMemory + remark, why.OutOfMemory + remark, true},
		{"out of memory", why.OutOfMemory + remark, true},
		{"exit code 3", why.NeverCommitted, true},
		{"exit code 3", why.OutOfMemory + remark, false},
		{"OutOfMemoryError", why.OutOfMemory + remark, false},
		{"another", why.OutOfMemory + "; another", false},
	} {
		rule := &volleyv1.RetryRule{OnReason: tc.pattern, Action: volleyv1.RetryAction_RETRY_ACTION_EXIT}
		policy := retryPolicy{&volleyv1.Retry{Attempts: 3, Rules: []*volleyv1.RetryRule{rule}}, true, false}
		if got := !policy.shouldRetry(1, reasonExited, tc.detail, 3); got != tc.want {
			t.Errorf("%q matches %q: %v, want %v", tc.pattern, tc.detail, got, tc.want)
		}
	}
}

// TestRulesMatchWhatTheEndpointSays: it drops the remark after "out of memory", and the exit code on a lost node.
func TestRulesMatchWhatTheEndpointSays(t *testing.T) {
	t.Parallel()
	const exit = volleyv1.RetryAction_RETRY_ACTION_EXIT
	for _, aws := range []bool{false, true} {
		policy := retryPolicy{aws: aws, Retry: &volleyv1.Retry{Rules: []*volleyv1.RetryRule{{OnReason: why.OutOfMemory, Action: exit}, {OnExitCode: "143", Action: exit}}}}
		if got := policy.action(reasonExited, why.OutOfMemory+"; the node had none left", 137); (got == exit) != aws {
			t.Errorf("aws %t: out of memory gives %v", aws, got)
		}
		if got := policy.action(hostReason("n1"), why.Revoked, 143); (got == exit) == aws {
			t.Errorf("aws %t: a lost node gives %v", aws, got)
		}
	}
}
