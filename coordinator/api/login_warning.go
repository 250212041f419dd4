// SPDX-License-Identifier: Apache-2.0

package api

import (
	"github.com/volley-batch/volley/internal/job/loginenv"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mergeLoginWarnings returns the warnings about a job's running tasks with a single one for dropped variables, which
// also has the names that ended tasks have reported.
func mergeLoginWarnings(job uint64, live []*volleyv1.TaskWarning, dropped []string) (merged []*volleyv1.TaskWarning) {
	for _, w := range live {
		names := loginenv.NamesInWarning(w.GetFinding())
		dropped = append(dropped, names...)
		if names == nil {
			merged = append(merged, w)
		}
	}
	if len(dropped) > 0 {
		merged = append(merged, &volleyv1.TaskWarning{Job: job, Text: finding.Sentence(loginenv.WarnOfDropped(dropped)), Finding: loginenv.WarnOfDropped(dropped)})
	}
	return merged
}
