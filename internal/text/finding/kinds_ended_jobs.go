// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds that a command finds when it looks at all tasks of a job.
var (
	MetricNotReported = define(topicResults, &Kind{
		Name:      "metric-not-reported",
		Severity:  Warning,
		Meaning:   "No task has reported the job's metric, so there is no ranking.",
		Remedy:    "write it to results.json in the task's directory, or set `metric.pattern`",
		Separator: ": ",
	})
	CheckpointNotUsed = define(topicCheckpoints, &Kind{
		Name:           "checkpoint-not-used",
		Severity:       Info,
		Meaning:        "Tasks start from scratch, although an earlier job of the same name has checkpoints.",
		Remedy:         "to continue from there, add --set checkpoint.from=<from>",
		FunctionRemedy: `to continue from there, pass checkpoint={"from": "<from>"}`,
		PythonRemedy:   `to continue from there, pass set={"checkpoint.from": "<from>"}`,
		Separator:      ": ",
	})
	OutputsClash = define(topicWritten, &Kind{
		Name:         "outputs-clash",
		Severity:     Warning,
		Default:      Fail,
		Meaning:      "Different outputs of two tasks have the same place in `outputs.to`, which gets only the first.",
		Remedy:       "`volley get --to DIR` fetches all",
		PythonRemedy: "job.outputs(to=DIR) fetches all",
	})
	LeftFilesIncomplete = define(topicWritten, &Kind{
		Name:          "left-files-incomplete",
		Severity:      Warning,
		Meaning:       "The files that `volley get --left` or `volley results --dirs` names are of a task that has not succeeded, or of only one of its processes.",
		IsOutsideJobs: true,
	})
)
