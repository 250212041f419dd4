// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRulesApplyToWhatTheClientFinds(t *testing.T) {
	t.Parallel()
	kind := finding.TooManyReads.Name
	crowded := &volleyv1.Reads{Paths: []*volleyv1.PathUse{{Path: "/sets/a", Uses: reads.Crowded, Stamp: 1}}}
	for want, spec := range map[string]*volleyv1.JobSpec{
		"warning warning": {},
		"error warning":   {WarningRules: &volleyv1.WarningRules{Error: []string{kind}}},
		"warning":         {WarningRules: &volleyv1.WarningRules{Ignore: []string{kind}}},
	} {
		spec.SubmitDir = t.TempDir()
		spec.Provenance = &volleyv1.Provenance{WatchedAt: 1}
		job := &volleyv1.Job{Warnings: []*volleyv1.Finding{finding.Unnamed.New("", "of the coordinator")}}
		var got []string
		for _, f := range new(Reader).Read(t.Context(), &volleyv1.JobDetail{Job: job, Spec: spec}, &volleyv1.ExplainJobResponse{Reads: crowded}) {
			got = append(got, f.GetSeverity())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDropOfAFailedJobIsNamed(t *testing.T) {
	t.Parallel()
	table := &volleyv1.ResultTable{To: "out", WrittenByTasks: true}
	drop := tablefolder.Drop{Rows: 2}
	findingtest.WantKind(t, finding.RowsDropped, describeDrop(&volleyv1.Job{State: volleyv1.JobState_JOB_STATE_FAILED}, table, drop)...)
	if got := describeDrop(&volleyv1.Job{State: volleyv1.JobState_JOB_STATE_SUCCEEDED}, table, drop); got != nil {
		t.Errorf("its plan has told of it, but got %v", got)
	}
}
