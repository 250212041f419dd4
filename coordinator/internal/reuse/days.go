// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/inputtree"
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

// HasLeftEachDay reports whether an earlier map ran its records each day, and the new one, which also has a day, does not.
// What an earlier day has done then stays done, so the earlier job is compared WithoutDay.
func HasLeftEachDay(now, earlier *volleyv1.JobSpec) bool {
	isMapOfDay := now.GetSpace().GetMap() != nil && binding.DayOf(now) != ""
	return isMapOfDay && earlier.GetSpace().GetMap().GetEachDay() && !now.GetSpace().GetMap().GetEachDay()
}

// WithoutDay returns a copy of a spec whose day is no part of its identity.
func WithoutDay(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	out := inputtree.ShallowCopy(spec)
	if spec.GetProvenance() != nil {
		out.Provenance = inputtree.ShallowCopy(spec.GetProvenance())
		out.Provenance.DayCounts = false
	}
	return out
}

// isAcceptedChange reports whether Provenance.accepted_at covers a change since an earlier job. changedAt is 0 for
// what is stored with the schedule.
func isAcceptedChange(now, earlier *Job, changedAt int64) bool {
	at := now.Spec.GetProvenance().GetAcceptedAt()
	return at != 0 && earlier.Created < at && changedAt <= at
}
