// SPDX-License-Identifier: Apache-2.0

package selfreport

import (
	"cmp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FileRole is what a task's results.json is to its job.
type FileRole int

// The roles of results.json.
const (
	// MayHaveMetric: the program may write the file for itself, so it matters only if the job's metric is missing.
	MayHaveMetric FileRole = iota
	// IsRow: it becomes a row of the job's table.
	IsRow
	// IsBesideRows: the task has reported rows in another way.
	IsBesideRows
)

// losses has what a task has written, and a Report could not take. Each finding is the first of its sort.
type losses struct {
	// addressed was certainly meant for Volley: it came on the socket, or in a file that Volley has named.
	addressed *volleyv1.Finding
	// ofFile is in a file that may be the program's own.
	ofFile *volleyv1.Finding
	// beforeCut names the numbers of a file that ends within a later object.
	beforeCut []string
	// lastRejected is the beginning of the last line on the socket, if that was rejected.
	lastRejected string
}

func (l *losses) add(source, problem string, isAddressed bool) {
	first := &l.ofFile
	if isAddressed {
		first = &l.addressed
	}
	if *first == nil {
		*first = finding.ResultsNotRead.NewWithRemedy(source, text.Valid(source)+": "+problem, "")
	}
}

// hasLaterValue reports whether the last value of a metric is among the losses, so that an earlier one would count.
func (l *losses) hasLaterValue(metric string, isFromSocket bool) bool {
	metric = strings.TrimPrefix(metric, "metrics.")
	return slices.Contains(l.beforeCut, metric) || (isFromSocket && strings.Contains(l.lastRejected, `"`+metric+`"`))
}

// findDeciding returns the loss on which the job's result depends; nil: there is none.
func (l *losses) findDeciding(role FileRole, wantsMetric, hasMetric bool) *volleyv1.Finding {
	switch {
	case role == IsRow:
		return cmp.Or(l.addressed, l.ofFile)
	case hasMetric:
		return nil
	case wantsMetric && role == MayHaveMetric:
		return cmp.Or(l.addressed, l.ofFile)
	}
	return l.addressed
}
