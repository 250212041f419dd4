// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"

	"github.com/volley-batch/volley/worker/records"
)

// runWarm has the slot's warm program answer the pending records of t. It sets a failure in r only if
// the task fails whole.
func (s *Slot) runWarm(_ *Task, _ *records.Tracker, r *Result) {
	r.SetNotStarted(errors.New("this worker cannot run warm programs"))
}
