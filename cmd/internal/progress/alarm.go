// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// alarmFailures is how many failures without a success look like a mistake in the job.
const alarmFailures = 3

// openPartGrace is ample time for a process to close its first part. Until then its good records do not count as done,
// while its failures count at once.
const openPartGrace = 15 * time.Second

// OnlyFails reports whether a job runs on although several of its tasks or records have failed, and it has done none.
func OnlyFails(j *volleyv1.Job) bool {
	c, _ := WorkCounts(j)
	return c.GetFailed() >= alarmFailures && c.GetSucceeded() == c.GetSkipped() &&
		!client.Terminal(j.GetState()) && !j.GetCancelled() && !j.GetMultiNode() && !j.GetHidden()
}

// Alarm returns the warning for a job that OnlyFails, and always in the same way; otherwise nil. It uses the
// Failures, LastLines and FailedRecords of the report.
func Alarm(r Report) *volleyv1.Finding {
	if !OnlyFails(r.Job) {
		return nil
	}
	noun, line := "task", commonTaskFailure(r)
	if len(r.FailedRecords) > 0 {
		noun, line = "record", commonRecordError(r.FailedRecords)
	}
	if line == "" {
		return nil
	}
	line = render.Truncate(render.Clean(line), 300)
	c, total := WorkCounts(r.Job)
	// The same program has done most of the work, so the rest may well be the bad records of the last run.
	if isMostlyReused := c.GetSkipped() >= total-c.GetSkipped(); isMostlyReused {
		text := fmt.Sprintf("%s were done before, and the first %s of the others have failed: %s", render.Plural(c.GetSkipped(), noun), render.Count(c.GetFailed()), line)
		return finding.FirstTasksFailed.NewWithRemedy("", text, "", "job", r.Job.GetId())
	}
	return finding.FirstTasksFailed.New("", fmt.Sprintf("the first %s have all failed: %s", render.Plural(c.GetFailed(), noun), line), "job", r.Job.GetId())
}

func commonTaskFailure(r Report) string {
	groups := failure.MergeKinds(r.Failures)
	// Tasks that were cancelled have a reason of their own.
	if len(groups) != 1 || r.LastLines.Len() > 1 || !slices.Contains([]string{why.Exited, why.NotStarted, why.TimedOut}, groups[0].GetStatusReason()) {
		return ""
	}
	return strings.Join(reasonLines(r.LastLines.Groups(r.Job, groups)[0]), " ")
}

// commonRecordError returns the first error, if the others differ from it only in numbers and paths.
func commonRecordError(records []*volleyv1.Child) string {
	_, first := failure.SplitVarying(records[0].GetStatusReason())
	if slices.ContainsFunc(records, func(c *volleyv1.Child) bool {
		_, fixed := failure.SplitVarying(c.GetStatusReason())
		return fixed != first
	}) {
		return ""
	}
	return why.RecordSummary(records[0].GetStatusReason())
}
