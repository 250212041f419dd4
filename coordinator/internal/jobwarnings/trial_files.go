// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"math"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/trialfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// warnOfTrialFiles names the files through which the trials of a job may have spoiled each other.
func warnOfTrialFiles(j *state.Job) []*volleyv1.Finding {
	return trialfiles.Warnings(trialfiles.Job{
		Spec: j.Spec, IsOneTrial: j.Spec.GetSpace() == nil || j.Size == 1,
		CompareScores: func() trialfiles.Scores { return compareScores(j) },
	}, state.ReadsOf(j))
}

// compareScores looks at the first block of tasks.
func compareScores(j *state.Job) trialfiles.Scores {
	if j.Spec.GetSpace() == nil { // its tasks are ranks
		return trialfiles.FewScores
	}
	reported, _ := j.AppendReported(nil, sharding.Run{Count: j.Size}, j.Spec.GetMetric().GetName())
	scores := trialfiles.FewScores
	first := math.NaN()
	for _, r := range reported {
		switch {
		case !r.OfMetric:
		case math.IsNaN(first):
			first = r.Value
		case r.Value != first:
			return trialfiles.DifferentScores
		default:
			scores = trialfiles.EqualScores
		}
	}
	return scores
}
