// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/tablespec"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// DroppedRowsText tells of PlanJobResponse.dropped_rows. mayBeOfOtherRecords says that the job does not compute them again.
func DroppedRowsText(spec *volleyv1.JobSpec, rows uint64, mayBeOfOtherRecords bool) string {
	text := fmt.Sprintf("%s of the table will be dropped, and set aside for %d days: %s undoes that",
		render.Plural(rows, "row"), tablefolder.AsideDays, RestoreCommand(spec.GetResults().GetTo()))
	if mayBeOfOtherRecords && !spec.GetResults().GetAdds() {
		text += ", and " + inCallersWords(spec, "add=True", "`add: true` under `results`") + " keeps the rows of other records"
	}
	return text
}

// RestoreCommand returns, between backquotes, what brings back the rows that the last run has dropped from a table.
func RestoreCommand(to string) string {
	if dir, err := os.Getwd(); err == nil && filepath.IsAbs(to) {
		if relative, err := filepath.Rel(dir, to); err == nil && filepath.IsLocal(relative) && !strings.HasPrefix(relative, "-") {
			to = relative
		}
	}
	return "`volley table restore " + render.Clean(sharding.ShellQuote(to)) + "`"
}

func inCallersWords(spec *volleyv1.JobSpec, python, yaml string) string {
	if tablespec.RunsFunction(spec) {
		return python
	}
	return yaml
}

// warnOfStayingRows tells a job that adds what it should know of the rows that it leaves. h may be nil.
func warnOfStayingRows(spec *volleyv1.JobSpec, h *tablefolder.History) (warnings []string) {
	if h == nil {
		return nil
	}
	if h.OfOtherProgram > 0 && !spec.GetProvenance().GetAccept() {
		warnings = append(warnings, fmt.Sprintf("%sthe table keeps %s that another version of the %s has made; a run over their records renews them",
			warningPrefix, render.Plural(h.OfOtherProgram, "row"), inCallersWords(spec, "function", "program")))
	}
	if h.WithOtherKey > 0 {
		warnings = append(warnings, fmt.Sprintf("%sthe table keeps %s of runs with another %s, which a changed record does not replace; "+
			"a run over their records with this one mends that, and computes nothing", warningPrefix, render.Plural(h.WithOtherKey, "row"), inCallersWords(spec, "key=", "`map.key`")))
	}
	return warnings
}
