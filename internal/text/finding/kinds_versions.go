// SPDX-License-Identifier: Apache-2.0

package finding

const topicVersions Topic = "Other versions"

// The kinds that come from a mix of versions.
var (
	Unnamed = define(topicVersions, &Kind{
		Name:     "unnamed",
		Severity: Warning,
		Meaning:  "A worker, a coordinator or a stored job of an older version has warned, and gave only a sentence.",
	})
	OlderCluster = define(topicVersions, &Kind{
		Name:     "older-cluster",
		Severity: Warning,
		Meaning:  "The coordinator or the workers are too old for something that the job would use, so it runs without that.",
	})
)
