// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	"github.com/volley-batch/volley/internal/text/why"
	supervisorv1 "github.com/volley-batch/volley/proto/volley/supervisor/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/warm"
)

func TestFindingsReachTheNextAgent(t *testing.T) {
	t.Parallel()
	ended := Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, ExitCode: 1}
	ended.noteRestoredOutputs(nil)
	ended.addFinding(nonUTF8Warning)
	var saved supervisorv1.TaskResult
	fillTaskResult(&saved, &ended)
	var adopted Result
	applyTaskResult(&saved, &adopted)
	if adopted.Reason != "exit code 1; "+why.RestoredOutputs || len(adopted.findings) != 1 {
		t.Errorf("got %+v", adopted)
	}
}

func TestResultsOfOlderProcesses(t *testing.T) {
	t.Parallel()
	var saved, overLimit, stopped Result
	applyTaskResult(&supervisorv1.TaskResult{Reason: "input a.csv has changed since it was submitted: the next run repeats this task"}, &saved)
	findingtest.WantKind(t, finding.InputChanged, saved.findings...)
	const killed = volleyv1.Outcome_OUTCOME_KILLED
	overLimit.setExit(&runner.Result{Outcome: killed, Reason: "DiskLimitExceeded: it has written 2 MiB, and resources.disk is 1 MiB"})
	if overLimit.Outcome != volleyv1.Outcome_OUTCOME_FAILED {
		t.Errorf("a task over its disk limit is not charged: %+v", overLimit)
	}
	stopped.setExit(&runner.Result{Outcome: killed, Reason: why.Revoked})
	if stopped.Outcome != killed || len(stopped.findings) > 0 {
		t.Errorf("a stopped task: %+v", stopped)
	}
}

func TestPartsGetTheFindingsOfTheirTask(t *testing.T) {
	t.Parallel()
	r := Result{parts: make([]partResult, 2)}
	r.noteChangedInput("a.csv")
	var reported core.Result
	r.ToReport(&reported)
	for _, part := range reported.Parts {
		if part.Result.Reason != "" || !finding.InputChanged.IsIn(part.Result.Findings) {
			t.Errorf("got %+v", part)
		}
	}
}

func TestLateRowIsNamedUnlessTheProgramFlushes(t *testing.T) {
	t.Parallel()
	for _, flushes := range []bool{false, true} {
		m := &mapTask{task: &Task{job: &Job{}}, tracker: &records.Tracker{}}
		m.task.job.warmHistory.flushes.Store(flushes)
		task := warmTask{mapTask: m, queue: &warm.Queue{}, source: &warmRecords{}}
		var r Result
		task.judge(&r, &warmNotes{hadLateRow: true})
		if finding.RowsNotFlushed.IsIn(r.findings) == flushes {
			t.Errorf("it flushes: %v, and gets %v", flushes, r.findings)
		}
	}
}
