// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/tablespec"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// DroppedRowsWarning tells of PlanJobResponse.dropped_rows.
func DroppedRowsWarning(j *Job, rows uint64) *volleyv1.Finding {
	return dropWarning(finding.RowsDropped, j.Spec, rows, j)
}

func dropWarning(kind *finding.Kind, spec *volleyv1.JobSpec, rows uint64, j *Job) *volleyv1.Finding {
	which := ","
	if spec.GetResults().GetAdds() && !j.dropsRegardlessOfKey {
		which = ", since records of this run have the same key,"
	}
	lifetime := DescribeLifetime(rows, j.keptRows, fmt.Sprintf("for %d days", tablefolder.AsideDays))
	text := fmt.Sprintf("%s of the table will be dropped%s and set aside %s", render.Plural(rows, "row"), which, lifetime)
	to := spec.GetResults().GetTo()
	remedies := []string{RestoreCommand(to) + " undoes that"}
	if finding.ActionFor(spec.GetWarningRules(), kind.New(to, text)) == finding.Fail {
		text = render.Plural(rows, "row") + " of the table would be dropped"
		remedies = nil
	}
	if j.hasRowsOfOtherRecords && !spec.GetResults().GetAdds() {
		remedies = append(remedies, inCallersWords(spec, "add=True", "`add: true` under `results`")+" keeps the rows of other records")
	}
	return kind.NewWithRemedy(to, text, strings.Join(remedies, ", and "), "rows", fmt.Sprint(rows), "restore", RestoreCommand(to))
}

// DescribeLifetime says how long rows stay set aside, of which keptRows never expire. expiry says it for the others.
func DescribeLifetime(rows, keptRows uint64, expiry string) string {
	switch {
	case keptRows == 0:
		return expiry
	case keptRows >= rows:
		return "until you delete them"
	}
	return fmt.Sprintf("(%s %s, and %s until you delete them)", render.Count(rows-keptRows), expiry, render.Count(keptRows))
}

// RestoreCommand returns, between backquotes, what brings back the rows that the last run has dropped from a table.
func RestoreCommand(to string) string { return "`volley table restore " + quoteTablePath(to) + "`" }

// RestoreCommandFor is RestoreCommand for one drop.
func RestoreCommandFor(to string, id int64) string {
	return fmt.Sprintf("`volley table restore %s %d`", quoteTablePath(to), id)
}

func quoteTablePath(to string) string {
	if dir, err := os.Getwd(); err == nil && filepath.IsAbs(to) {
		if relative, err := filepath.Rel(dir, to); err == nil && filepath.IsLocal(relative) && !strings.HasPrefix(relative, "-") {
			to = relative
		}
	}
	return render.Clean(sharding.ShellQuote(to))
}

func inCallersWords(spec *volleyv1.JobSpec, python, yaml string) string {
	if tablespec.RunsFunction(spec) {
		return python
	}
	return yaml
}

// warnOfChangedParts says what becomes of the parts that Volley has not written as they are.
func warnOfChangedParts(to string, opened *tablefolder.Opened) (warnings []*volleyv1.Finding) {
	begin := to + " has parts that were changed outside Volley, which "
	if names := opened.ChangedStaying; len(names) > 0 {
		warnings = append(warnings, finding.TablePartsChanged.New(to, begin+"stay as they are, and get no new columns: "+render.FirstNames(names)))
	}
	if names := opened.ChangedLeaving; len(names) > 0 {
		warnings = append(warnings, finding.TablePartsChanged.New(to, begin+"this run cannot reuse; "+
			"it sets them aside with all their rows, also those of other records, which are computed anew if you add their sources again: "+render.FirstNames(names)))
	}
	return warnings
}

// warnOfTable says what a job should know of the rows that its table has. h may be nil.
func warnOfTable(spec *volleyv1.JobSpec, h *tablefolder.History) (warnings []*volleyv1.Finding) {
	if h == nil {
		return nil
	}
	to := spec.GetResults().GetTo()
	if h.HasDoubledRows {
		warnings = append(warnings, finding.TablePartsChanged.New(to, "the table has rows twice, since a part was both merged and changed outside Volley; "+
			"this run sets the unchanged copies aside, unless it reuses them"))
	}
	if h.HasCopiedRows {
		warnings = append(warnings, finding.TablePartsChanged.New(to, "the table has rows that a run had dropped, as after copying a newer table over an older one without deleting "+
			"its parts; this run takes them out, unless they are of its own records"))
	}
	if column := spec.GetSpace().GetMap().GetIndexColumn(); column != "" && h.StayingRows > 0 {
		text := fmt.Sprintf("the column %q counts from 0 in each source, so it cannot tell these records from those that the table has", render.Clean(column))
		warnings = append(warnings, finding.TableKeyAmbiguous.New(to, text, "column", column))
	}
	if h.OfOtherProgram > 0 && !spec.GetProvenance().GetAccept() {
		text := fmt.Sprintf("the table keeps %s that another version of the %s has made", render.Plural(h.OfOtherProgram, "row"), inCallersWords(spec, "function", "program"))
		warnings = append(warnings, finding.TableMixesVersions.New(to, text, "rows", fmt.Sprint(h.OfOtherProgram)))
	}
	if h.WithOtherKey > 0 {
		text := fmt.Sprintf("the table keeps %s of runs with another %s, which a changed record does not replace", render.Plural(h.WithOtherKey, "row"), inCallersWords(spec, "key=", "`map.key`"))
		warnings = append(warnings, finding.TableMixesKeys.New(to, text, "rows", fmt.Sprint(h.WithOtherKey)))
	}
	return warnings
}
