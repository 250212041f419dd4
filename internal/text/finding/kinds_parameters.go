// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the parameters and points of a sweep.
var (
	FalseNotPassed = define(topicJobFiles, &Kind{
		Name:     "false-not-passed",
		Severity: Warning,
		Meaning:  "`{args}` passes nothing for `false`, and the option is on by default or is not found in the job's code.",
		Remedy:   "{<placeholder>:negatable} passes --no-<option>, and {<placeholder>:explicit} passes --<option>=False; write null in place of false to leave the option out",
		Default:  Fail,
	})
	ParametersNotRead = define(topicJobFiles, &Kind{
		Name:     "parameters-not-read",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "The command of a sweep is a shell script that uses neither its arguments nor Volley's variables, so all points would do the same.",
		Remedy:   `hand the values on: with "$@" after the program in a script file, or with placeholders in a shell line`,
	})
	ParameterUnused = define(topicJobFiles, &Kind{
		Name:     "parameter-unused",
		Severity: Warning,
		Meaning:  "A parameter does not seem to reach the program, so several points may do the same.",
		Remedy:   "write its placeholder where the value is needed",
	})
	ParametersCoupled = define(topicJobFiles, &Kind{
		Name:     "parameters-coupled",
		Severity: Warning,
		Meaning:  "Setting one parameter also sets another key or variable.",
		Remedy:   "give each a name and a value of its own",
	})
	RangeMisread = define(topicJobFiles, &Kind{
		Name:     "range-misread",
		Severity: Warning,
		Meaning:  "The values of a range may not be what its bounds suggest.",
		Remedy:   "look at them with `volley run --dry-run`",
	})
	OutputNameShared = define(topicJobFiles, &Kind{
		Name:     "output-name-shared",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "The command gives two records or points the same file to write, as `out/{basename}` does for `a/x.jpg` and `b/x.jpg`.",
		Remedy:   "put `{index}` into the name, or write beside the input, as in `{noext}.out`",
	})
	ValueNotSwept = define(topicJobFiles, &Kind{
		Name:     "value-not-swept",
		Severity: Warning,
		Meaning:  "A parameter has one value, whose text spells a list or a range, such as `adam,sgd` or `1..5`.",
		Remedy:   "write <spelling> to sweep it, or <as_text> if it is one value",
	})
	ListNotExpanded = define(topicJobFiles, &Kind{
		Name:     "list-not-expanded",
		Severity: Warning,
		Meaning:  "A parameter is the list that an earlier step has reported, and one task gets all of it.",
		Remedy:   "for a task for each item, write {each: <quoted_list>}",
	})
	DoubtfulCondition = define(topicJobFiles, &Kind{
		Name:     "doubtful-condition",
		Severity: Warning,
		Meaning:  "A condition in `when` or `exclude` never holds, or leaves out a start point. Check the points with `volley run --dry-run`.",
	})
	WandbKeyDiffers = define(topicJobFiles, &Kind{
		Name:     "wandb-key-differs",
		Severity: Warning,
		Meaning:  "A key of a W&B sweep file is ignored, or has another effect in Volley.",
	})
)
