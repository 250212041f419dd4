// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFailureWaitsForTheWorkersOwnSignal(t *testing.T) {
	t.Parallel()
	const failed = volleyv1.Outcome_OUTCOME_FAILED
	for name, tt := range map[string]struct {
		result          Result
		shares, stopped bool
	}{
		"killed by it":    {Result{Outcome: failed, ExitCode: 143}, true, true},
		"caught it":       {Result{Outcome: failed, ExitCode: 1, Duration: time.Minute}, true, true},
		"a quick failure": {Result{Outcome: failed, ExitCode: 1, Duration: time.Second}, true, false},
		"a success":       {Result{Duration: time.Minute}, true, false},
		"not launched":    {Result{Outcome: failed, ExitCode: 143}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			slot, task := &Slot{p: &Processes{cfg: &Config{Launched: tt.shares}}}, &Task{}
			defer time.AfterFunc(time.Second, func() { task.Stop("worker is leaving") }).Stop()
			slot.awaitSharedSignal(task, &tt.result)
			if task.IsStopped() != tt.stopped {
				t.Errorf("%s: stopped is %v", name, task.IsStopped())
			}
		})
	}
}
