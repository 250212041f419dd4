// SPDX-License-Identifier: Apache-2.0

package awsid

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// JobFileJSON is AwsJob.json of a job that was submitted through the endpoint, from a definition that was
// registered from a job file.
const JobFileJSON = `{"jobFile":true}`

// RunsAsOnAws reports whether the commands, variables and container of a job mean what they mean in AWS Batch.
// Those of a job file keep their meaning: through the endpoint such a job gains only its UUID, region and share
// identifier, and the variables and secrets of the settings.
func RunsAsOnAws(spec *volleyv1.JobSpec) bool {
	return spec.GetAws() != nil && spec.GetAws().GetJson() != JobFileJSON
}
