// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/startrate"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func isOfOtherJob(limit string, job uint64) bool {
	return startrate.IsLimitName(limit) && limit != startrate.LimitName(job)
}

// mayAskUnder keeps a job's own limit for the starts of its tasks.
func mayAskUnder(limit string, w *volleyv1.PermitWant) bool {
	return !startrate.IsLimitName(limit) || (w.GetStartsTask() && !isOfOtherJob(limit, w.GetJob()))
}

// DropTaskStarts keeps a source that is no worker, and so may name any job, from using up or pausing the rates of jobs.
func DropTaskStarts(m *volleyv1.PermitRequest) {
	for _, w := range m.GetWants() {
		w.StartsTask = false
	}
	m.Signals = slices.DeleteFunc(m.Signals, func(s *volleyv1.LimitSignal) bool { return startrate.IsLimitName(s.GetLimit()) })
}
