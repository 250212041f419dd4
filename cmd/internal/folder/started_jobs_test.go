// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWaitsThatNeedTheUser(t *testing.T) {
	t.Parallel()
	for tier, want := range map[volleyv1.WaitTier]bool{
		volleyv1.WaitTier_WAIT_TIER_LIMIT:         false,
		volleyv1.WaitTier_WAIT_TIER_NO_WORKERS:    false,
		volleyv1.WaitTier_WAIT_TIER_CAPACITY:      false,
		volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED: true,
	} {
		job := &volleyv1.ExplainJobResponse{Tier: tier}
		dependent := &volleyv1.ExplainJobResponse{Tier: volleyv1.WaitTier_WAIT_TIER_DEPENDENCY, Cause: &volleyv1.RootCause{Explanation: job}}
		if needsUser(job) != want || needsUser(dependent) != want {
			t.Errorf("%v: want %t for the job and for one that depends on it", tier, want)
		}
	}
}
