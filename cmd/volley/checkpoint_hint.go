// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/saver"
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
	me, _ := s.CertifiedUser(ctx) // the hint is optional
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
				switch {
				case c.GetParams() != "" && spec.GetSpace().GetSweep() != nil: // paired by their values
				case c.GetParams() != "" && j.GetSize() != size:
					from += ":INDEX"
				case j.GetSize() != size:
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

// withUnsavedWarning adds to the remarks on a job that has ended that its `checkpoint` has saved nothing, unless one of
// them says why.
func withUnsavedWarning(ctx context.Context, s *session, spec *volleyv1.JobSpec, job *volleyv1.Job, remarks []*volleyv1.FailureGroup) []*volleyv1.FailureGroup {
	isSaid := slices.ContainsFunc(remarks, func(g *volleyv1.FailureGroup) bool { return strings.Contains(g.GetReason(), "checkpoint") })
	if spec.GetCheckpoint() == nil || spec.GetCheckpoint().GetFrom() != "" || job.GetHidden() || sharding.IsMultiNodeSweep(spec) || isSaid {
		return remarks
	}
	hasWorked := false // a task that fails at once has had nothing to save
	for task, err := range firstN(s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: job.GetId(), PageSize: maxHintTasks}), maxHintTasks, nil) {
		if err != nil || task.GetSaved() != nil || task.GetReusedFrom() != "" {
			return remarks
		}
		for _, a := range task.GetAttempts() {
			if strings.Contains(a.GetReason(), "checkpoint") {
				return remarks
			}
			hasWorked = hasWorked || a.ExitCode != nil && (a.GetExitCode() == 0 || a.GetAttempt() > 1 || a.GetDurationUs() > (10*time.Second).Microseconds())
		}
	}
	if !hasWorked {
		return remarks
	}
	// A task that was resumed at its very end has nothing new to save.
	if details, err := s.Describe(ctx, true, job.GetId()); err == nil && len(details) > 0 {
		if sources := details[0].GetSpec().GetCheckpoint().GetSources(); len(sources) > 0 && hasSavedTask(ctx, s, sources[0].GetJobId()) {
			return remarks
		}
	}
	reason := "no checkpoint was saved: the tasks have completed no file in their working directories"
	if !spec.GetCheckpoint().GetWholeDir() {
		reason = fmt.Sprintf("no checkpoint was saved from %s/: if the program saves elsewhere, set checkpoint.dir to that folder, or to `.`", path.Clean(cmp.Or(spec.GetCheckpoint().GetDir(), saver.DefaultDir)))
	}
	return append([]*volleyv1.FailureGroup{{Reason: reason}}, remarks...)
}

func hasSavedTask(ctx context.Context, s *session, id string) bool {
	for task, err := range firstN(s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: id, PageSize: maxHintTasks}), maxHintTasks, nil) {
		if err == nil && task.GetSaved() != nil {
			return true
		}
	}
	return false
}
