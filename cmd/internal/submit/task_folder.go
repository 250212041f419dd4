// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"fmt"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// warnOfResultsInTaskFolder says if a task submits a job whose results no later task will find.
func warnOfResultsInTaskFolder(spec *volleyv1.JobSpec, stateDir string) []string {
	const format = "%sthe %s %s lies in the folder of a task, so the next task cannot reuse it and does the work again: %s"
	switch table := spec.GetResults(); {
	case table.GetWrittenByTasks() && provenance.IsInTaskFolder(table.GetTo()):
		return []string{fmt.Sprintf(format, warningPrefix, "table", render.Clean(table.GetTo()), "name a place outside it, such as below $VOLLEY_SUBMIT_DIR")}
	case !table.GetWrittenByTasks() && provenance.IsInTaskFolder(stateDir):
		return []string{fmt.Sprintf(format, warningPrefix, "state directory", render.Clean(stateDir), "set VOLLEY_ADDR in the task's command, or give its job a `workdir`")}
	}
	return nil
}
