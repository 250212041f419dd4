// SPDX-License-Identifier: Apache-2.0

package state

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// FormatScores adds Metric.score and Metric.over.
const FormatScores = 9

// FormatEnvironments adds JobSpec.environment.
const FormatEnvironments = 9

// FormatSbatch adds JobSpec.sbatch and PilotProvider.one_worker.
const FormatSbatch = 9

// FormatBundles adds the bundles of jobs and maps.
const FormatBundles = 9

// needsFormat9 reports whether a worker without Hello.knows_format9 would ignore something that the tasks of a job need.
func needsFormat9(spec *volleyv1.JobSpec) bool {
	if len(spec.GetBundles()) > 0 || spec.GetSpace().GetMap().GetData().GetBundle() != nil {
		return true
	}
	if c := spec.GetCheckpoint(); len(c.GetResumeArgs()) > 0 || c.GetWholeDir() || c.GetRank0Saves() {
		return true
	}
	if spec.GetResults().GetWrittenByTasks() || spec.GetCompanion().GetForParts() || spec.GetCompanion().GetProbesNode() {
		return true
	}
	if spec.GetEnvironment().GetChosen() || spec.GetSbatch() != nil {
		return true
	}
	return sharding.SweepFeatureOfFormat9(spec) != "" || sharding.MapFeatureOfFormat9(spec) != "" ||
		spec.GetMetric().GetScore() != volleyv1.Score_SCORE_UNSPECIFIED ||
		sharding.HasFormatsForFalse(spec)
}
