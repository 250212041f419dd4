// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"fmt"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// warnOfResultsInTaskFolder says if a task submits a job whose results no later task will find.
func warnOfResultsInTaskFolder(spec *volleyv1.JobSpec, stateDir string) *volleyv1.Finding {
	const format = "the %s %s lies in the folder of a task, so the next task cannot reuse it and does the work again"
	switch table := spec.GetResults(); {
	case table.GetWrittenByTasks() && provenance.IsInTaskFolder(table.GetTo()):
		return finding.ResultsInTaskFolder.New(table.GetTo(), fmt.Sprintf(format, "table", table.GetTo()))
	case !table.GetWrittenByTasks() && provenance.IsInTaskFolder(stateDir):
		return finding.ResultsInTaskFolder.NewWithRemedy(stateDir, fmt.Sprintf(format, "state directory", stateDir), "set VOLLEY_ADDR in the task's command, or give its job a `workdir`")
	}
	return nil
}
