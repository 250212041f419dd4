// SPDX-License-Identifier: Apache-2.0

package core_test

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

func TestInterruptedAttemptIsToldUntilAcknowledged(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	l := w.grant(7, 0, 4, 2)
	task := w.start(l, 2)
	task.Stop(core.Moved)
	w.Finish(l, task, &core.Result{Outcome: killed, StartedAt: began, Duration: time.Second, CPUMillis: 30, GPU: core.GPUUse{UtilizationMilli: 900}})
	want := []*volleyv1.InterruptedAttempt{{LeaseId: 7, First: 4, Count: 2, StartMs: 1000, DurationUs: 1e6, CpuMs: 30, GpuUtilizationMilli: 900}}
	expect(t, "report", want, w.send()[0].GetLeases()[0].GetInterrupted())
	expect(t, "Hello", want, w.connect().GetInterrupted())
	expect(t, "second Hello", want, w.connect().GetInterrupted())
	w.ack(1)
	expect(t, "after the acknowledgement", 0, len(w.connect().GetInterrupted()))
}
