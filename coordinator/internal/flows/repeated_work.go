// SPDX-License-Identifier: Apache-2.0

package flows

import (
	"cmp"
	"context"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/flow"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// findRepeatedWork sums up what edits repeat of the earlier run: the finished tasks of the edited steps, and all of the
// succeeded steps that follow those. It returns nil if no step is edited. reasons are those of flow.Graph.Begin.
func findRepeatedWork(ctx context.Context, c *comparer, graph *flow.Graph, reasons []string) *volleyv1.RepeatedWork {
	if len(c.repeatedByStep) == 0 {
		return nil
	}
	total := &volleyv1.RepeatedWork{CanAccept: true}
	isEdited := func(step int) bool { return c.repeatedByStep[graph.Names[step]] != nil }
	c.err = cmp.Or(c.err, c.Engine.View(ctx, func(st *state.State) {
		for i, name := range graph.Names {
			n := slices.Index(c.earlier.run.Graph.Names, name)
			if n < 0 || reasons[i] == "" {
				continue
			}
			outcome := c.earlier.run.State.GetSteps()[n]
			job := st.Job(outcome.GetJob())
			hasSucceeded := job != nil && outcome.GetState() == flow.Succeeded
			switch own := c.repeatedByStep[name]; {
			case own.GetCount() > 0:
				total.TaskMs += own.GetTaskMs()
				total.CanAccept = total.GetCanAccept() && own.GetCanAccept()
			case hasSucceeded && (own != nil || slices.ContainsFunc(graph.StepsBefore(i), isEdited)):
				total.TaskMs += int64(job.Proto().GetTaskMs()) //nolint:gosec // milliseconds
			default:
				continue
			}
			total.Count++
		}
	}))
	if total.GetCount() == 0 {
		return nil
	}
	return total
}
