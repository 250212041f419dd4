// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// visibleNodeFacts returns ExplainJobResponse.node_facts. As in visiblePool, only admins see the text of a setup.
func visibleNodeFacts(ctx context.Context, st *state.State, j *state.Job, task *uint64) []*volleyv1.NodeFact {
	if j.Spec.GetProvenance().GetNodeCheck() == nil {
		return nil
	}
	facts := state.NodeFactsOfResults(j)
	if task != nil {
		facts = state.NodeFactsOfTask(st, j, *task)
	}
	for i, f := range facts {
		if f.GetKind() == nodefacts.Setup && !isAdmin(ctx) {
			facts[i] = proto.CloneOf(f)
			facts[i].Text = ""
		}
	}
	return facts
}
