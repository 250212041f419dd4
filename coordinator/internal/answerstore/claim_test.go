// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"math/rand/v2"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newCaller(job, task, try uint64) *volleyv1.Caller {
	return &volleyv1.Caller{Job: job, Call: rand.Uint64(), Handouts: []*volleyv1.Handout{{First: task, Count: 1, Id: job*100 + try}}}
}

func TestJudgeClaim(t *testing.T) {
	t.Parallel()
	const reusedJob = 1
	now := newCaller(3, 5, 2)
	gone := newCaller(3, 5, 2)
	gone.HasLeft = true
	type callers = []*volleyv1.Caller
	for name, tc := range map[string]struct {
		earlier callers
		want    claim
	}{
		"a repeated message":            {callers{now}, sameCall},
		"the record asks once more":     {callers{newCaller(3, 5, 2)}, noClaim},
		"its client has timed out":      {callers{gone}, unusedAnswer},
		"the record is tried again":     {callers{newCaller(3, 5, 1)}, ownRecord},
		"another record has it":         {callers{newCaller(3, 6, 1), newCaller(2, 5, 1)}, noClaim},
		"the same task before an edit":  {callers{newCaller(2, 5, 1)}, ownRecord},
		"another task before an edit":   {callers{newCaller(2, 6, 1)}, unusedAnswer},
		"a reused result rests upon it": {callers{newCaller(2, 5, 1), newCaller(reusedJob, 5, 1)}, noClaim},
	} {
		if got := judgeClaim(tc.earlier, now, func(c *volleyv1.Caller) bool { return c.GetJob() == reusedJob }); got != tc.want {
			t.Errorf("%s: claim %d, want %d", name, got, tc.want)
		}
	}
}
