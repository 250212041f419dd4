// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"os"
	"path/filepath"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/saver"
)

const (
	// requeueVariable has the path of a file by which programs ask that cannot choose their
	// exit code.
	requeueVariable = "VOLLEY_REQUEUE"
	requeueName     = ".volley-requeue"
)

// asksAgain says whether a task of a job with checkpoints that has ended wants to go on in
// another attempt. One that was stopped or ran out of its time is not asked.
func asksAgain(t *Task, dir string, r *Result) bool {
	if t.Spec.GetCheckpoint() == nil || t.multiNode != nil {
		return false
	}
	switch r.Outcome {
	case volleyv1.Outcome_OUTCOME_FAILED:
		if r.ExitCode == saver.ExitRequeue {
			return true
		}
	case volleyv1.Outcome_OUTCOME_UNSPECIFIED:
	default:
		return false
	}
	_, err := os.Lstat(filepath.Join(dir, requeueName))
	return err == nil
}

// requeue answers a task that has asked to be queued again, after its last checkpoint. It
// is not charged if this attempt has stored something: without that condition a program
// that ends at once with the code would go round for ever.
func (s *processSlot) requeue(c *execution, sv *saver.Saver, r *Result) {
	if r.lost || r.abandoned {
		return
	}
	if r.asked = asksAgain(c.task, c.dir, r); r.asked {
		r.Outcome = volleyv1.Outcome_OUTCOME_REQUEUED
		if !sv.HasCommitted() {
			r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
			r.Reason = "asked to be queued again, and has stored no new checkpoint since it was started"
		}
		// Before the file goes: the next agent would take the end for a success.
		s.keepTaskResult(r)
	}
	_ = os.Remove(filepath.Join(c.dir, requeueName)) // there is none, mostly
}
