// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxNamedColumns is how many columns a reason names.
const maxNamedColumns = 3

// changedColumns names the columns that are new or gone since the newest of the earlier jobs, as reasons
// of a plan. They are part of the identity of a record.
func changedColumns(now *volleyv1.DataSet, jobs []*earlierJob) (reasons []string) {
	if len(jobs) == 0 {
		return nil
	}
	was := points.DataOf(jobs[0].Spec)
	if was == nil || was.GetOpenColumns() || now.GetOpenColumns() {
		return nil
	}
	if added := columnsNotIn(now, was); len(added) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s new since job %d", nameColumns(added), jobs[0].ID))
	}
	if gone := columnsNotIn(was, now); len(gone) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s gone since job %d", nameColumns(gone), jobs[0].ID))
	}
	return reasons
}

func columnsNotIn(d, other *volleyv1.DataSet) []string {
	sorted := slices.Sorted(slices.Values(other.GetColumns()))
	return slices.DeleteFunc(slices.Clone(d.GetColumns()), func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

// nameColumns returns the subject and verb of a sentence about some columns.
func nameColumns(columns []string) string {
	var names []string
	for _, name := range columns[:min(len(columns), maxNamedColumns)] {
		names = append(names, strconv.Quote(request.Clip(name)))
	}
	list := strings.Join(names, ", ")
	switch more := len(columns) - len(names); {
	case len(columns) == 1:
		return "the column " + list + " is"
	case more > 0:
		return fmt.Sprintf("the columns %s and %d more are", list, more)
	}
	return "the columns " + list + " are"
}
