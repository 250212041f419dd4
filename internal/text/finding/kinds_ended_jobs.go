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
	NoCheckpointSaved = define(topicCheckpoints, &Kind{
		Name:           "no-checkpoint-saved",
		Severity:       Warning,
		Meaning:        "A job has `checkpoint`, but its tasks have saved nothing there.",
		Remedy:         "if the program saves elsewhere, set checkpoint.dir to that folder, or to `.`",
		FunctionRemedy: `save into volley.checkpoint_dir(), or name the folder of the saves in checkpoint={"dir": …}`,
		Separator:      ": ",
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
	FilesLostWithMachine = define(topicWritten, &Kind{
		Name:           "files-lost-with-machine",
		Severity:       Warning,
		Meaning:        "Tasks have left files on machines that their pool will end.",
		Remedy:         "name them in `outputs` to keep them",
		FunctionRemedy: "name them in outputs= to keep them",
		CommandRemedy:  "name them in `--set 'outputs=[FILE]'` to keep them",
		Separator:      ": ",
	})
	OutputsClash = define(topicWritten, &Kind{
		Name:         "outputs-clash",
		Severity:     Warning,
		Default:      Fail,
		Meaning:      "Outputs of two tasks have the same place in `outputs.to`, which gets only the first.",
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
