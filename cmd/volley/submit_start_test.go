// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"
	"testing/synctest"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWatchStart(t *testing.T) {
	t.Parallel()
	type answer = volleyv1.ExplainJobResponse
	var (
		noWorker  = &answer{Tier: volleyv1.WaitTier_WAIT_TIER_NO_WORKERS}
		noRoom    = &answer{Tier: volleyv1.WaitTier_WAIT_TIER_CAPACITY}
		building  = &answer{Tier: volleyv1.WaitTier_WAIT_TIER_DISPATCHING, Waits: []*volleyv1.Wait{{}}}
		running   = &answer{State: volleyv1.JobState_JOB_STATE_RUNNING}
		succeeded = &answer{State: volleyv1.JobState_JOB_STATE_SUCCEEDED}
		failed    = &answer{State: volleyv1.JobState_JOB_STATE_FAILED, Failures: []*volleyv1.FailureGroup{{Count: 1}}}
	)
	for _, c := range []struct {
		name        string
		answers     []*answer // the last one repeats; nil: the call has failed
		wantFailure bool
		wantGiveUp  bool
	}{
		{name: "the build fails", answers: []*answer{noWorker, building, failed}, wantFailure: true},
		{name: "a worker has no lease yet", answers: []*answer{noWorker, noRoom, building, failed}, wantFailure: true},
		{name: "one call fails", answers: []*answer{building, nil, building, failed}, wantFailure: true},
		{name: "all calls fail", answers: []*answer{nil}},
		{name: "the hosts are full", answers: []*answer{noRoom, noRoom, failed}},
		{name: "it runs", answers: []*answer{building, running, failed}},
		{name: "its results are reused", answers: []*answer{succeeded}},
		{name: "the build is slow", answers: []*answer{building}, wantGiveUp: true},
		{name: "no worker comes", answers: []*answer{noWorker}, wantGiveUp: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			failure, gaveUp := watchStart(func() *answer {
				calls++
				return c.answers[min(calls, len(c.answers))-1]
			})
			if (failure != nil) != c.wantFailure || gaveUp != c.wantGiveUp {
				t.Errorf("%s: failure %v, gave up %t", c.name, failure, gaveUp)
			}
		})
	}
}
