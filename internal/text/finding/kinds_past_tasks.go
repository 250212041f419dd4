// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about getting back what a task had.
var (
	ExportIncomplete = define(topicRunning, &Kind{
		Name:          "export-incomplete",
		Severity:      Warning,
		Meaning:       "`volley get --source` has not written a file or a setting that the task had.",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	ExportMayDiffer = define(topicRunning, &Kind{
		Name:          "export-may-differ",
		Severity:      Warning,
		Meaning:       "A run of the exported folder may have other data, packages or conditions than the task had.",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	ExportHasSecret = define(topicRunning, &Kind{
		Name:          "export-has-secret",
		Severity:      Critical,
		Meaning:       "A file in the exported folder has the value of a secret.",
		Remedy:        "remove it before you share the folder",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	ShellEnvironmentDiffers = define(topicRunning, &Kind{
		Name:          "shell-environment-differs",
		Severity:      Warning,
		Meaning:       "A shell lacks variables, secrets or the image that its task had.",
		IsOutsideJobs: true,
	})
	TaskDirectoryIncomplete = define(topicRunning, &Kind{
		Name:          "task-directory-incomplete",
		Severity:      Warning,
		Meaning:       "Files that an ended task had in its directory are missing or have changed.",
		IsOutsideJobs: true,
	})
)
