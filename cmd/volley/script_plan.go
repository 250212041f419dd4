// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strings"

	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/script"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// showPlan prints the plan, or sends all that would be printed to the script.
func showPlan(ctx context.Context, r *runner, plan *launch.Plan) error {
	if r.script == nil {
		return r.printPlan(ctx, plan)
	}
	if assumed := r.job.AssumedPlan; assumed != nil { // the other has no counts
		warnings := plan.Warnings
		plan = launch.NewPlan(r.job, assumed)
		plan.Warnings = finding.Unite(warnings, plan.Warnings)
	}
	var text strings.Builder
	printer := *r
	printer.messages = &text
	if err := printer.printPlan(ctx, plan); err != nil {
		return err
	}
	event := script.Plan{
		Name: r.job.Spec.GetName(), Total: plan.Total, Done: plan.Reused, InProgress: plan.InProgress, New: plan.New, Changed: plan.Changed,
		Failed: plan.Failed, DroppedRows: plan.DroppedRows, Reasons: plan.Reasons, Text: text.String(), HasEdits: plan.Details.GetHasEdits(),
		Hints: plan.Warnings,
	}
	if plan.Details == nil {
		countWithoutReuse(&event, r.job.Spec)
	}
	r.script.SendPlan(event)
	return nil
}

// countWithoutReuse completes the plan of a job that reuses nothing, about which the coordinator is not asked.
func countWithoutReuse(p *script.Plan, spec *volleyv1.JobSpec) {
	if sharding.TracksRecords(spec) {
		p.Total = spec.GetSpace().GetMap().GetData().GetRecords()
		p.New = p.Total
	}
	if table, err := inventory.Decode(spec.GetResults().GetInventory()); err == nil {
		p.DroppedRows = table.PublishedRows() - min(spec.GetResults().GetHistory().GetStayingRows(), table.PublishedRows())
	}
}
