// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about what a job takes from other jobs, or continues.
var (
	InputReadEarly = define(topicDependencies, &Kind{
		Name:         "input-read-early",
		Severity:     Warning,
		Meaning:      "A job reads a file at its submit, although a dependency that has not ended may still write it.",
		Remedy:       "if that job writes there, run this one after `volley wait <job>`",
		PythonRemedy: "if that job writes there, call volley.job(<job>).wait() first",
	})
	StaleOutputRead = define(topicDependencies, &Kind{
		Name:           "stale-output-read",
		Severity:       Critical,
		Meaning:        "A job or step reads a file that an earlier one delivers, but gets the content from before this run.",
		Remedy:         "for the new content, write `inputs: [{job: <job>, files: [FILE]}]` or `map: {over: {job: <job>}}`",
		FunctionRemedy: `for the new content, pass inputs=[{"job": "<job>", "files": [FILE]}]`,
	})
	StepDependencyMissing = define(topicDependencies, &Kind{
		Name:     "step-dependency-missing",
		Severity: Warning,
		Meaning:  "A step of a schedule depends on a name that is neither a step nor a job. Correct the name, or run that job first.",
	})
	BestPointsIncomplete = define(topicDependencies, &Kind{
		Name:     "best-points-incomplete",
		Severity: Warning,
		Meaning:  "The job whose best points a sweep takes has not succeeded, or has too few points with a score.",
	})
	RecordsFromSubmit = define(topicDependencies, &Kind{
		Name:     "records-from-submit",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "A node could not read a map's records after its dependencies. Those of the submit may lack what these have written.",
		Remedy:   "give tasks access to them, for S3 with `credentials: submitter`",
	})
	ScheduledRunDiffers = define(topicDependencies, &Kind{
		Name:     "scheduled-run-differs",
		Severity: Warning,
		Meaning:  "A schedule's job file is run by hand, and differs from that day's run or knows too little of it.",
	})
	ScheduledMapRepeats = define(topicDependencies, &Kind{
		Name:     "scheduled-map-repeats",
		Severity: Warning,
		Meaning:  "A schedule's map has changed, so its next run does all records again.",
		Remedy:   "to keep them done, repeat this command with --accept",
	})
)
