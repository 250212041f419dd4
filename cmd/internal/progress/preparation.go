// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func isPreparation(w *volleyv1.Wait) bool {
	return w.GetKind() == volleyv1.WaitKind_WAIT_KIND_PREPARATION
}

// preparationOf returns the progress of a node that prepares the job, or nil.
func preparationOf(job *volleyv1.Job) *volleyv1.Wait {
	if i := slices.IndexFunc(job.GetWaits(), isPreparation); i >= 0 {
		return job.GetWaits()[i]
	}
	return nil
}
