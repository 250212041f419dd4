// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// timeLimitAction is an element of a queue's jobStateTimeLimitActions.
type timeLimitAction struct {
	Reason         string `json:"reason"`
	State          string `json:"state"`
	MaxTimeSeconds int32  `json:"maxTimeSeconds"`
	Action         string `json:"action"`
	others         jsonObject
}

func (a *timeLimitAction) UnmarshalJSON(data []byte) error {
	type plain timeLimitAction
	return unmarshalWithOthers(data, (*plain)(a), &a.others)
}

func (a *timeLimitAction) MarshalJSON() ([]byte, error) {
	type plain timeLimitAction
	return marshalWithOthers((*plain)(a), a.others)
}

// blockedTimeouts translates actions into the setting of a queue. Of two for one reason, the earlier acts.
func blockedTimeouts(actions []timeLimitAction) ([]*volleyv1.BlockedTimeout, error) {
	var timeouts []*volleyv1.BlockedTimeout
	causes := awsid.BlockCauses()
	for i, a := range actions {
		// Some write the whole statusReason.
		reason, _, _ := strings.Cut(a.Reason, " ")
		cause, known := causes[reason]
		switch {
		case !known:
			return nil, clientError("jobStateTimeLimitActions[%d].reason is %.80q: it must be one of %s", i, a.Reason, strings.Join(slices.Sorted(maps.Keys(causes)), ", "))
		case a.State != "RUNNABLE":
			return nil, clientError("jobStateTimeLimitActions[%d].state is %.64q: it must be RUNNABLE", i, a.State)
		case a.Action != "CANCEL":
			return nil, clientError("jobStateTimeLimitActions[%d].action is %.64q: it must be CANCEL", i, a.Action)
		case a.MaxTimeSeconds < 1:
			return nil, clientError("jobStateTimeLimitActions[%d].maxTimeSeconds is %d: it must be at least 1", i, a.MaxTimeSeconds)
		case cause != volleyv1.BlockCause_BLOCK_CAUSE_UNSPECIFIED:
			timeouts = append(timeouts, &volleyv1.BlockedTimeout{Cause: cause, AfterMs: int64(a.MaxTimeSeconds) * 1000})
		}
	}
	slices.SortFunc(timeouts, func(a, b *volleyv1.BlockedTimeout) int {
		return cmp.Or(cmp.Compare(a.GetCause(), b.GetCause()), cmp.Compare(a.GetAfterMs(), b.GetAfterMs()))
	})
	return slices.CompactFunc(timeouts, func(a, b *volleyv1.BlockedTimeout) bool { return a.GetCause() == b.GetCause() }), nil
}

// describeTimeLimitActions returns what a client has sent, unless the queue's timeouts have been changed natively since.
func describeTimeLimitActions(timeouts []*volleyv1.BlockedTimeout, sent []timeLimitAction) []timeLimitAction {
	actions := []timeLimitAction{}
	same := func(a, b *volleyv1.BlockedTimeout) bool { return proto.Equal(a, b) }
	if meant, err := blockedTimeouts(sent); err == nil && slices.EqualFunc(meant, timeouts, same) {
		return append(actions, sent...)
	}
	for _, t := range timeouts {
		actions = append(actions, timeLimitAction{Reason: awsid.BlockReason(t.GetCause()), State: "RUNNABLE", MaxTimeSeconds: int32((t.GetAfterMs() + 999) / 1000), Action: "CANCEL"})
	}
	return actions
}
