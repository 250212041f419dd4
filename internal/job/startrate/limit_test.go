// SPDX-License-Identifier: Apache-2.0

package startrate

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOwnLimitFollowsTheNamedOnes(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{Limits: append(make([]*volleyv1.LimitUse, 0, 2), &volleyv1.LimitUse{Name: "job-7"})}
	if uses := ListUses(7, spec); len(uses) != 1 || IsLimitName(uses[0].GetName()) {
		t.Errorf("without a rate: %v", uses)
	}
	spec.StartRate = &volleyv1.StartRate{Starts: 5, WindowMs: 1000}
	uses := ListUses(7, spec)
	ListUses(8, spec) // jobs share equal lists
	if len(uses) != 2 || uses[1].GetName() != "job:7" {
		t.Errorf("with a rate: %v", uses)
	}
}
