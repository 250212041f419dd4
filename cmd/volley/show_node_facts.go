// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addNodeFacts adds what the nodes of a job had, or the node of a task. The modules of the same nodes share a row.
func addNodeFacts(ctx context.Context, s *session, f *facts, ref client.Ref, spec *volleyv1.JobSpec) {
	if spec.GetProvenance().GetNodeCheck() == nil {
		return
	}
	e, _ := s.Explain(ctx, ref) // the other rows are worth showing without it
	var rows [][2]string
	for _, fact := range e.GetNodeFacts() {
		text, nodes := strings.ReplaceAll(nodefacts.Describe(fact), "\n", "; "), nodefacts.NameNodes(fact)+": "
		if ref.Child {
			nodes = ""
		}
		at := slices.IndexFunc(rows, func(row [2]string) bool { return row[0] == nodes && strings.HasPrefix(row[1], "Python ") })
		switch {
		case fact.GetValue() == "" && !fact.GetDiffers():
		case fact.GetKind() == nodefacts.Module && at >= 0:
			rows[at][1] += ", " + text
		default:
			rows = append(rows, [2]string{nodes, text})
		}
	}
	for _, row := range rows {
		f.add("node had", "%s", render.Clean(row[0]+row[1]))
	}
}
