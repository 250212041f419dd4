// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about where machines come from.
var (
	HostUnusable = define(topicNodes, &Kind{
		Name:          "host-unusable",
		Severity:      Warning,
		Meaning:       "An SSH host cannot be reached or is not known to this folder, so it runs no tasks. Check that `ssh HOST` works.",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	HostNotCleaned = define(topicNodes, &Kind{
		Name:          "host-not-cleaned",
		Severity:      Warning,
		Meaning:       "A host was forgotten although Volley's files could not be removed from it. Delete them there by hand.",
		IsOutsideJobs: true,
	})
	ProjectAlreadyOnHost = define(topicNodes, &Kind{
		Name:          "project-already-on-host",
		Severity:      Warning,
		Meaning:       "Another copy of the project has jobs on the host, so the same work may run twice.",
		Remedy:        "to share them, cancel the new job and run `<command>`",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	PoolLacksMachine = define(topicNodes, &Kind{
		Name:          "pool-lacks-machine",
		Severity:      Warning,
		Meaning:       "No machine that the pool can start fits the job, so the job will wait. Ask for fewer resources, or choose another pool.",
		IsOutsideJobs: true,
	})
	GPURequestUnmatched = define(topicNodes, &Kind{
		Name:          "gpu-request-unmatched",
		Severity:      Warning,
		Meaning:       "The pool is not known to have the model or the MIG profile that the job asks for.",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
)
