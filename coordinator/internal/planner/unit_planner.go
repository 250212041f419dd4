// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func hasUnits(j *earlierJob) bool { return points.DataOf(j.Spec).GetUnits() != nil }

// planUnits plans a map with DataSet.units. The coordinator lacks the identities of most such records, so it takes
// rows only from the runs of the table, which the submit has compared. Earlier jobs still give their verdicts.
func planUnits(ctx context.Context, pl *Planner, out *plan, now *comparison, jobs []*earlierJob) error {
	if err := pl.maps.planRecords(ctx, out, now, nil, pl.MaxTaskGroups); err != nil {
		return err
	}
	r := out.response
	if len(jobs) > 0 && r.GetRecords().GetChanged() > 0 {
		changes := differences(now.Spec, jobs[0], true)
		r.Reasons = append(changes, r.Reasons...)
		r.HasEdits = len(changes) > 0
		r.ChangedPaths = jobs[0].verdict.ChangedPaths
	}
	units := points.DataOf(now.Spec).GetUnits()
	r.Total += units.GetUnread()
	r.NewPoints += units.GetUnread()
	if units.GetUnread() > 0 {
		r.Reasons = append([]string{"also those of " + render.Plural(units.GetUnread(), "shard") + " that the tasks read"}, r.Reasons...)
	}
	if units.GetIsOpen() {
		r.Reasons = append([]string{"more follow while the source is listed"}, r.Reasons...)
	}
	if !units.GetHoldsBackRows() {
		return countDroppedRows(ctx, pl.maps.blobs, out, now)
	}
	units.ReusedRuns = nil // the submit matches the other records, and counts the dropped rows in the end
	for _, run := range now.runs {
		if runRules.Decide(runCase{now, run}).Then != noRowsCount {
			units.ReusedRuns = append(units.ReusedRuns, run.GetFacts().GetCreatedAt())
		}
	}
	return nil
}

// haveSameUnits reports whether two maps are over the same source in the same way. Which units each has read itself
// depends on what its table knew. If a listing was not complete at its submit, its version is not known. Whoever joins
// therefore plans again afterwards.
func haveSameUnits(a, b *volleyv1.JobSpec) bool {
	var maps [2]*volleyv1.Map
	var units [2]*volleyv1.UnitPlan
	for i, spec := range []*volleyv1.JobSpec{a, b} {
		units[i] = points.DataOf(spec).GetUnits()
		if units[i] == nil {
			return false
		}
		maps[i] = proto.CloneOf(spec.GetSpace().GetMap())
		maps[i].Data = nil
	}
	mayBeSame := units[0].GetIsOpen() || units[1].GetIsOpen() || units[0].GetSourceVersion() == units[1].GetSourceVersion()
	return mayBeSame && proto.Equal(maps[0], maps[1])
}
