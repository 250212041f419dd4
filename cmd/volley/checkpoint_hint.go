// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxHintJobs and maxHintTasks bound how many earlier jobs, and tasks of each, are searched for
	// checkpoints. This keeps the hint cheap.
	maxHintJobs  = 4
	maxHintTasks = 100
)

// earlierCheckpointHint tells the user how to resume from the checkpoints of an earlier job of the
// same name, or is empty if there are none. more is inserted as an alternative.
func earlierCheckpointHint(ctx context.Context, s *session, spec *volleyv1.JobSpec, size uint64, more string) string {
	if c := spec.GetCheckpoint(); c == nil || c.GetFrom() != "" {
		return ""
	}
	me, _ := certifiedUser(ctx, s) // the hint is optional
	for j, err := range firstN(s.List(ctx, &volleyv1.ListJobsRequest{Name: spec.GetName(), User: me.GetName(), PageSize: maxHintJobs}), maxHintJobs, nil) {
		if err != nil {
			return "" // the hint is optional
		}
		for c, err := range firstN(s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: j.GetId(), PageSize: maxHintTasks}), maxHintTasks, nil) {
			if err != nil {
				break
			}
			if c.GetSaved() == nil {
				continue
			}
			what, from := fmt.Sprintf("checkpoint %d of job %s", c.GetSaved().GetNumber(), j.GetId()), j.GetId()
			if j.GetArray() {
				what = "the checkpoints of job " + j.GetId()
				if j.GetSize() != size {
					from += fmt.Sprint(":", c.GetIndex())
				}
			}
			return fmt.Sprintf("starts from scratch, not from %s: to continue from there, add %s--set checkpoint.from=%s", what, more, from)
		}
	}
	return ""
}

// ranksNeverCommitted reports whether the ranks of a job that has ended left files in their checkpoint
// directories, but no checkpoint to resume from.
func ranksNeverCommitted(ctx context.Context, s *session, spec *volleyv1.JobSpec, id string) bool {
	if spec.GetMultiNode() == nil || spec.GetCheckpoint() == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // the warning is optional
	defer cancel()
	e, err := s.Explain(ctx, client.Ref{ID: id})
	return err == nil && slices.ContainsFunc(e.GetFailures(), func(g *volleyv1.FailureGroup) bool {
		return strings.Contains(g.GetReason(), why.NeverCommitted)
	})
}
