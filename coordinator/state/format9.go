// SPDX-License-Identifier: Apache-2.0

package state

// FormatScores adds Metric.score and Metric.over.
const FormatScores = 9

// FormatEnvironments adds JobSpec.environment.
const FormatEnvironments = 9

// FormatSbatch adds JobSpec.sbatch and PilotProvider.one_worker.
const FormatSbatch = 9

// FormatBundles adds the bundles of jobs and maps.
const FormatBundles = 9
