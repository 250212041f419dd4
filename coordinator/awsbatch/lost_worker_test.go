// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import "testing"

func TestWorkerThatGoesAway(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	const exit, lost = `{"onReason":"*","action":"EXIT"}`, "Host EC2 (instance a) terminated."
	submit := func(rules string) string {
		return h.submit(script(`test $AWS_BATCH_JOB_ATTEMPT = 2 || exec sleep 600`), `"retryStrategy":{"attempts":2,"evaluateOnExit":[`+rules+`]}`)
	}
	noRules := h.submit(script(`test $AWS_BATCH_JOB_ATTEMPT = 2 || exec sleep 600`))
	nextflow, givesUp := submit(`{"onStatusReason":"Host EC2*","action":"RETRY"},`+exit), submit(exit)
	t.Run("the first worker ends with this", func(t *testing.T) {
		inner := *h.harness
		inner.t = t
		inner.startWorker("a")
		for _, id := range []string{noRules, nextflow, givesUp} {
			jobHarness{&inner}.awaitStatus(id, "RUNNING")
		}
	})
	h.startWorker("b")
	h.wantOutcome(givesUp, "FAILED: "+lost)
	for _, id := range []string{noRules, nextflow} {
		if a := h.wantOutcome(id, "SUCCEEDED: "+exited+" 0").Attempts; len(a) != 2 || a[0].StatusReason != lost {
			t.Errorf("the attempts of %s are %+v", id, a)
		}
	}
}
