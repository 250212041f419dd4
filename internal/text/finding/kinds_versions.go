// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds that come from a mix of versions.
var (
	Unnamed = define(topicAdministration, &Kind{
		Name:     "unnamed",
		Severity: Warning,
		Meaning:  "A worker, a coordinator or a stored job of an older version has warned, and gave only a sentence.",
	})
	OlderCluster = define(topicAdministration, &Kind{
		Name:     "older-cluster",
		Severity: Warning,
		Meaning:  "The coordinator or the workers are too old for something that the job would use, so it runs without that. Upgrade them to use it.",
	})
)
