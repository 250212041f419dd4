// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A report is also taken while a coordinator is too old to read the verdicts. They survive a restart.
func TestVerdictsAreJournaled(t *testing.T) {
	t.Parallel()
	for format, wantFailed := range map[uint32]uint64{state.FormatSpoiledAttempts: 2, state.FormatFindings: 0} {
		r := newRig(t, Options{})
		r.core.journal = older{r.core.journal, format}
		r.do(hello("n"))
		spec := &volleyv1.JobSpec{Name: "j", WarningRules: finding.WithError(nil, finding.TrialsStartFromSave)}
		r.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 2, Array: true, Spec: spec}}})
		r.commit()
		for i := range uint64(2) {
			report := &volleyv1.Report{Seq: i + 1}
			for lease := range uint64(2) { // the one that lacks the task is skipped
				report.Leases = append(report.Leases, &volleyv1.LeaseReport{
					LeaseId: lease + 1, Finished: []uint64{i, 1}, SharedFiles: []*volleyv1.SharedFileUse{{Index: i, Path: "last.pt", Resumes: true}},
				})
			}
			r.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: 1, Report: report}}})
			r.commit()
		}
		r.mem.Crash(0, 0)
		r.open()
		if j := r.core.State().Job(1); !j.Terminal() || j.Counts().GetFailed() != wantFailed {
			t.Errorf("format %d: %v", format, j.Counts())
		}
	}
}
