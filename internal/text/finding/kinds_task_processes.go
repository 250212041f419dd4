// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about a task's processes, variables and disk.
var (
	InputChanged = define(topicRunning, &Kind{
		Name:     "input-changed",
		Severity: Critical,
		Meaning:  "An input has changed after the submit, and a task may have read the new content. Its result is not reused.",
	})
	ParameterNotExported = define(topicRunning, &Kind{
		Name:      "parameter-not-exported",
		Severity:  Warning,
		Meaning:   "A parameter is too large for an environment variable, or has a zero byte.",
		Remedy:    "read it from the file {records}",
		Separator: ": ",
	})
	LogIncomplete = define(topicRunning, &Kind{
		Name:     "log-incomplete",
		Severity: Warning,
		Meaning:  "A worker could not store all that a task has printed.",
	})
	// DiskFullDuringTask has the value cause: "task", "others" or "unknown".
	DiskFullDuringTask = define(topicRunning, &Kind{
		Name:     "disk-full-during-task",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "A node's disk was full when a task that had written to it ended, so its files may be incomplete or deleted. Free some space there, and run the task again.",
	})
)
