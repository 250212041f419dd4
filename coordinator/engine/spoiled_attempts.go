// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"maps"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/trialfiles"
	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// trialJudges has a judge for each job whose trials have used shared files, by its id. They are only in the leader's
// memory: the journal has their verdicts, so a replay does not depend on their rules.
type trialJudges map[uint64]*trialfiles.Judge

// takeVerdicts removes the uses of shared files from a report, and returns the attempts that they spoil.
func (judges trialJudges) takeVerdicts(st *state.State, report *volleyv1.Report) (spoiled []*journalv1.SpoiledAttempt) {
	for _, lr := range report.GetLeases() {
		uses := lr.GetSharedFiles()
		if len(uses) == 0 {
			continue
		}
		lr.SharedFiles = nil
		lease := st.Lease(lr.GetLeaseId())
		if lease == nil {
			continue
		}
		for _, use := range uses {
			spoiled = append(spoiled, judges.judgeUse(st, lease, use)...)
		}
	}
	return spoiled
}

func (judges trialJudges) judgeUse(st *state.State, lease *state.Lease, use *volleyv1.SharedFileUse) (spoiled []*journalv1.SpoiledAttempt) {
	whole := st.Job(lease.Job)
	attempt := trialfiles.Attempt{Trial: use.GetIndex(), Job: lease.Job, Index: use.GetIndex(), Number: lease.Attempt}
	if point := whole.Spec.GetSweepPoint(); point != nil {
		whole = st.Job(point.GetJob())
		attempt.Trial = point.GetIndex()
	}
	if judges[whole.ID] == nil {
		maps.DeleteFunc(judges, func(id uint64, _ *trialfiles.Judge) bool { return st.Job(id) == nil || st.Job(id).Terminal() })
		judges[whole.ID] = trialfiles.NewJudge(whole.Spec)
	}
	for _, v := range judges[whole.ID].Add(attempt, use) {
		if finding.ActionFor(whole.Spec.GetWarningRules(), v.Finding) != finding.Ignore {
			spoiled = append(spoiled, &journalv1.SpoiledAttempt{Job: v.Job, Index: v.Index, Attempt: v.Number, Finding: v.Finding})
		}
	}
	return spoiled
}
