// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"github.com/volley-batch/volley/internal/job/binding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// HasOtherDaysRecords reports whether no record of an earlier map is one of the new map, however equal they look.
// Files are told apart by their paths anyway.
func HasOtherDaysRecords(now, earlier *volleyv1.JobSpec) bool {
	m := now.GetSpace().GetMap()
	if m.GetEachDay() && binding.DayOf(now) != binding.DayOf(earlier) {
		return true
	}
	hasTableOfDay := m.GetOverHasDay() && m.GetFormat() != volleyv1.MapFormat_MAP_FORMAT_FILES
	return hasTableOfDay && m.GetOver() != earlier.GetSpace().GetMap().GetOver()
}

// isAcceptedChange reports whether Provenance.accepted_at covers a change since an earlier job. changedAt is 0 for
// what is stored with the schedule.
func isAcceptedChange(now, earlier *Job, changedAt int64) bool {
	at := now.Spec.GetProvenance().GetAcceptedAt()
	return at != 0 && earlier.Created < at && changedAt <= at
}
