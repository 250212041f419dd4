// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// visibleNodeFacts returns ExplainJobResponse.node_facts. As in visiblePool, only admins see the text of a setup.
func visibleNodeFacts(ctx context.Context, st *state.State, j *state.Job, task *uint64) []*volleyv1.NodeFact {
	check := j.Spec.GetProvenance().GetNodeCheck()
	if check == nil {
		return nil
	}
	facts := slices.Clone(state.NodeFactsOf(j))
	if task != nil {
		facts = state.NodeFactsOfTask(st, j, *task)
	} else if j.Counts().GetSkipped()+j.RecordCounts().GetReused() > 0 {
		facts = append(facts, check.GetInherited()...)
		slices.SortStableFunc(facts, nodefacts.Compare)
		facts = slices.CompactFunc(facts, func(a, b *volleyv1.NodeFact) bool { return nodefacts.Compare(a, b) == 0 })
	}
	for i, f := range facts {
		if f.GetKind() == nodefacts.Setup && !isAdmin(ctx) {
			facts[i] = proto.CloneOf(f)
			facts[i].Text = ""
		}
	}
	return facts
}
