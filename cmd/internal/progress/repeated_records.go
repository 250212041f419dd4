// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// RepeatedRecordsRemarks warns if tasks with failed or skipped records have run some again. The summary shows the errors
// of those records in place of the tasks' own remarks.
func RepeatedRecordsRemarks(e *volleyv1.ExplainJobResponse) []*volleyv1.FailureGroup {
	hasRepeated := func(g *volleyv1.FailureGroup) bool { return strings.Contains(g.GetReason(), "tried in a new process") }
	hasSkippedToo := func(g *volleyv1.FailureGroup) bool {
		return hasRepeated(g) && strings.Contains(g.GetReason(), "skipped: ")
	}
	if !slices.ContainsFunc(e.GetFailures(), hasRepeated) && !slices.ContainsFunc(e.GetRemarks(), hasSkippedToo) {
		return nil
	}
	return []*volleyv1.FailureGroup{{Reason: "records that failed in a row were run again in a new process, with any side effects"}}
}
