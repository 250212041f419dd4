// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds that come from comparing a job with earlier ones.
var (
	InputInDoubt = define(topicEarlierResults, &Kind{
		Name:           "input-in-doubt",
		Severity:       Critical,
		Meaning:        "A file has changed that was opened while the earlier job ran, perhaps by its tasks. The results are reused.",
		Remedy:         "if tasks read it, add `reuse: {watch: [<quoted_path>]}`",
		CommandRemedy:  "if tasks read it, add `--set 'reuse.watch=[<quoted_path>]'`",
		FunctionRemedy: "if tasks read it, pass reuse={\"watch\": [<quoted_path>]}",
	})
	DefaultsRepeatPaidWork = define(topicEarlierResults, &Kind{
		Name:     "defaults-repeat-paid-work",
		Severity: Warning,
		Meaning:  "A job with a limit or a key would repeat finished work only because that ran without a default, such as `errexit`. `warnings.all` does not apply to this kind.",
		Remedy:   "--accept keeps its results, and --fresh repeats it",
		Default:  Fail,
	})
	CountsAsOutput = define(topicEarlierResults, &Kind{
		Name:           "counts-as-output",
		Severity:       Info,
		Meaning:        "A path is taken for an output of the job, so a change to it repeats nothing.",
		Remedy:         "if tasks read it, add `reuse: {watch: [<quoted_path>]}`",
		CommandRemedy:  "if tasks read it, add `--set 'reuse.watch=[<quoted_path>]'`",
		FunctionRemedy: "if tasks read it, pass reuse={\"watch\": [<quoted_path>]}",
	})
	OutputsMaybeOverwritten = define(topicEarlierResults, &Kind{
		Name:         "outputs-maybe-overwritten",
		Severity:     Info,
		Meaning:      "A later job with other values has used the same folder as the results that are reused.",
		Remedy:       "if their files have the same names, use --fresh",
		PythonRemedy: "if their files have the same names, use fresh=True",
	})
	InstalledFileChanged = define(topicEarlierResults, &Kind{
		Name:         "installed-file-changed",
		Severity:     Critical,
		Meaning:      "A data file that came with a package changed while a job ran. It counts as the tasks' own writing, so the results are reused.",
		Remedy:       "if you have changed it yourself, use --fresh",
		PythonRemedy: "if you have changed it yourself, use fresh=True",
	})
	PackagesNotCompared = define(topicEarlierResults, &Kind{
		Name:         "packages-not-compared",
		Severity:     Warning,
		Meaning:      "Results are reused although the Python packages that made them could not be compared with today's.",
		Remedy:       "if you also removed a package, use --fresh",
		PythonRemedy: "if you also removed a package, use fresh=True",
	})
	NodesNotChecked = define(topicEarlierResults, &Kind{
		Name:         "nodes-not-checked",
		Severity:     Info,
		Meaning:      "Results are reused without a check of the data and packages on the nodes.",
		Remedy:       "after a change there, use --fresh",
		PythonRemedy: "after a change there, use fresh=True",
		Separator:    ": ",
	})
	NameOfOtherProject = define(topicEarlierResults, &Kind{
		Name:         "name-of-other-project",
		Severity:     Info,
		Meaning:      "The earlier job of this name belongs to another project, so its results are not reused.",
		Remedy:       "if this one is a copy of it, --accept takes its results",
		PythonRemedy: "if this one is a copy of it, accept=True takes its results",
	})
	AcceptIgnored = define(topicEarlierResults, &Kind{
		Name:     "accept-ignored",
		Severity: Info,
		Meaning:  "Changes cannot be accepted while a job that this one depends on has not succeeded. Accept them when it has.",
	})
	NoPointsLeft = define(topicEarlierResults, &Kind{
		Name:           "no-points-left",
		Severity:       Info,
		Meaning:        "A search has changed, but earlier jobs have drawn all its points.",
		Remedy:         "raise sweep.points or --trials to search on, or use --fresh",
		FunctionRemedy: "raise points= to search on, or use fresh=True",
		PythonRemedy:   "raise sweep.points to search on, or use fresh=True",
		Separator:      ": ",
	})
	MetricChangeNotApplied = define(topicEarlierResults, &Kind{
		Name:     "metric-change-not-applied",
		Severity: Critical,
		Meaning:  "A reused result keeps the values of the earlier metric, because its log could not be read again. `--fresh` computes it again.",
	})
	RowsOfUnknownRecords = define(topicEarlierResults, &Kind{
		Name:     "rows-of-unknown-records",
		Severity: Warning,
		Meaning:  "A table does not say which records some of its rows came from, so they are set aside. `volley table restore` brings them back.",
	})
	TableStillWritten = define(topicEarlierResults, &Kind{
		Name:      "table-still-written",
		Severity:  Info,
		Meaning:   "Another job still writes the table that this job will replace or add to.",
		Remedy:    "`volley cancel <job>` ends it",
		Separator: ": ",
	})
	LiveJobKeepsSetting = define(topicEarlierResults, &Kind{
		Name:     "live-job-keeps-setting",
		Severity: Warning,
		Meaning:  "The run joins a job that has not ended, which keeps the credentials or variables of its own submit.",
		Remedy:   "to replace that, `volley cancel <job>` and run again",
	})
)
