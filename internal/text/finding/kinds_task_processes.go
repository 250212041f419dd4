// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about a task's processes, variables and disk.
var (
	InputChanged = define(topicRunning, &Kind{
		Name:     "input-changed",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "An input has changed after the submit, and a task may have read the new content. Its result is not reused.",
	})
	ProcessesLeftRunning = define(topicRunning, &Kind{
		Name:           "processes-left-running",
		Severity:       Warning,
		Meaning:        "A task has ended while another of its processes still had its log open, and that one was killed.",
		Remedy:         "if they had work to finish, end the script with `wait`",
		FunctionRemedy: "if they had work to finish, wait for them before the function returns",
	})
	ParameterNotExported = define(topicRunning, &Kind{
		Name:      "parameter-not-exported",
		Severity:  Warning,
		Meaning:   "A parameter is too large for an environment variable, or has a zero byte.",
		Remedy:    "read it from the file {records}",
		Separator: ": ",
	})
	// LoginVariablesDropped has the value names, with commas between them.
	LoginVariablesDropped = define(topicRunning, &Kind{
		Name:           "login-variables-dropped",
		Severity:       Warning,
		Meaning:        "Your login on a host sets variables that the job may need and does not get.",
		Remedy:         "write `loginEnv: true` or add `--set loginEnv=true` to pass them on (false ends this warning)",
		FunctionRemedy: "pass loginEnv=True to pass them on (False ends this warning)",
		PythonRemedy:   "write `loginEnv: true` or add set={\"loginEnv\": True} to pass them on (false ends this warning)",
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
		Meaning:  "A node's disk was full when a task ended, so its files may be incomplete or deleted. Free some space there, and run the task again.",
	})
	// MemoryLimitExceeded has the value limit_bytes.
	MemoryLimitExceeded = define(topicRunning, &Kind{
		Name:           "memory-limit-exceeded",
		Severity:       Warning,
		Meaning:        "A task was killed because it held more than `resources.memory`.",
		Remedy:         "raise `resources.memory`, or use less",
		FunctionRemedy: "raise memory=, or use less",
	})
	// MemorySumAboveLimit has the value limit_bytes. Where it is an error, the worker kills the task.
	MemorySumAboveLimit = define(topicRunning, &Kind{
		Name:           "memory-sum-above-limit",
		Severity:       Warning,
		Meaning:        "On a node without cgroups, the processes of a task have together held more than `resources.memory`. If this is an error, the task is killed.",
		Remedy:         "raise `resources.memory`, or start fewer processes",
		FunctionRemedy: "raise memory=, or start fewer processes",
		Default:        Fail,
	})
	DiskLimitExceeded = define(topicRunning, &Kind{
		Name:     "disk-limit-exceeded",
		Severity: Warning,
		Meaning:  "A task was killed because it had written more than `resources.disk`. Raise that limit, or write less.",
	})
)
