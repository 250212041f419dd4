// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the jobs that a job depends on, and about the runs of a day.
var (
	DependencyOutdated = define(topicDependencies, &Kind{
		Name:      "dependency-outdated",
		Severity:  Warning,
		Default:   Fail,
		Meaning:   "A job that this one depends on is older than the results on which it depends itself.",
		Remedy:    "run <subject> first",
		Separator: ": ",
	})
	DependencyOfOtherProject = define(topicDependencies, &Kind{
		Name:     "dependency-of-other-project",
		Severity: Info,
		Meaning:  "The name of a dependency means a job of another project. If that is wrong, give the id of the job that you mean.",
	})
	DependencyOfOtherRun = define(topicDependencies, &Kind{
		Name:     "dependency-of-other-run",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "A schedule that this run depends on has no job for the same time, so another of its runs would be taken.",
		Remedy:   "make the missing run first, with `volley schedule run`",
	})
	DayStaysDone = define(topicDependencies, &Kind{
		Name:         "day-stays-done",
		Severity:     Info,
		Meaning:      "Something has changed, but what has succeeded for the day is not repeated.",
		Remedy:       "--fresh repeats it",
		PythonRemedy: "fresh=True repeats it",
		Separator:    ": ",
	})
	ContinuesEarlierDay = define(topicDependencies, &Kind{
		Name:     "continues-earlier-day",
		Severity: Info,
		Meaning:  "The flow continues the unfinished run of an earlier day.",
		Remedy:   "`--day <today>` starts today's",
	})
	FlowWithoutDay = define(topicDependencies, &Kind{
		Name:         "flow-without-day",
		Severity:     Info,
		Meaning:      "The last run was on another day, but no step uses the day, so its steps are reused.",
		Remedy:       "unchanged steps run again only with --fresh",
		PythonRemedy: "unchanged steps run again only with fresh=True",
		Separator:    ": ",
	})
	RunsBesideSameDay = define(topicDependencies, &Kind{
		Name:     "runs-beside-same-day",
		Severity: Warning,
		Meaning:  "A flow with other settings or steps runs beside one for the same day that has not ended. Cancel one of them if both write the same files.",
	})
	EditNotApplied = define(topicDependencies, &Kind{
		Name:     "edit-not-applied",
		Severity: Info,
		Meaning:  "The repair of a running flow leaves out the edits of steps that have started. Run it again when they have ended.",
	})
	RecordsMissing = define(topicDependencies, &Kind{
		Name:      "records-missing",
		Severity:  Warning,
		Meaning:   "A scheduled map has found no records, and its folder is missing or had records before.",
		Remedy:    "if some should be there, check that the folder is mounted",
		Separator: ": ",
	})
)
