// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about what a task reports.
var (
	ResultsNotRead = define(topicResults, &Kind{
		Name:      "results-not-read",
		Severity:  Warning,
		Default:   Fail,
		Meaning:   "A task's metric, row or report is lost: what it has written cannot be parsed, is too large, or is in a place from which it is not read.",
		Remedy:    "write to the file $VOLLEY_RESULTS_JSON",
		Separator: ": ",
	})
	MetricNotNumber = define(topicResults, &Kind{
		Name:     "metric-not-number",
		Severity: Warning,
		Meaning:  "What a task has reported as the job's metric is no number, so the task is not ranked. Report a single number under that name.",
	})
	MetricPatternFailed = define(topicResults, &Kind{
		Name:     "metric-pattern-failed",
		Severity: Warning,
		Meaning:  "Some values that `metric.pattern` should find in a log cannot be read. Compare the pattern with `volley logs`.",
	})
	MetricFilesUnclear = define(topicResults, &Kind{
		Name:     "metric-files-unclear",
		Severity: Warning,
		Meaning:  "The job's metric is missing from the files of a task's logger, or is in doubt there.",
	})
	PrintedMetricUnclear = define(topicResults, &Kind{
		Name:     "printed-metric-unclear",
		Severity: Warning,
		Meaning:  "A task has printed the job's metric in a way that could be misread. Name the value more exactly, or set `metric.pattern`.",
	})
	StopWithoutMetric = define(topicResults, &Kind{
		Name:           "stop-without-metric",
		Severity:       Warning,
		Meaning:        "A task has reported no metric while it ran, so `stop` could not end it early.",
		Remedy:         "print it after each epoch, or write it to VOLLEY_SOCKET",
		FunctionRemedy: "call volley.report(step, NAME=value) in the task",
		Separator:      ": ",
	})
)
