// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds of the Python package.
var (
	ModuleChangesNotSent = define(TopicPython, &Kind{
		Name:     "module-changes-not-sent",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "The function uses a variable of a local module, and the script's change to it is too large or cannot be pickled.",
		Remedy:   "make them in the task",
	})
	LargeFunction = define(TopicPython, &Kind{
		Name:      "large-function",
		Severity:  Warning,
		Meaning:   "The function refers to more than 10 MB of the script's data, which every process must load.",
		Remedy:    "Create or load that in the function, or in the __init__ of a class",
		Separator: ". ",
	})
	ItemsNotAList = define(TopicPython, &Kind{
		Name:      "items-not-a-list",
		Severity:  Warning,
		Meaning:   "`volley.map` got a text or a `DatasetDict`, so its items are characters or the names of splits.",
		Remedy:    "give a list, as from glob.glob, or give a file or pattern to volley.map_batches",
		Separator: ": ",
	})
	FunctionExpectsBatches = define(TopicPython, &Kind{
		Name:      "function-expects-batches",
		Severity:  Warning,
		Meaning:   "The function seems to expect several items, but `volley.map` passes one at a time.",
		Remedy:    "volley.map_batches passes whole batches",
		Separator: ": ",
	})
	NoItems = define(TopicPython, &Kind{
		Name:     "no-items",
		Severity: Warning,
		Meaning:  "`volley.map` got no items, so the table of an earlier run stays as it is.",
	})
	ItemURLsNotWatched = define(TopicPython, &Kind{
		Name:      "item-urls-not-watched",
		Severity:  Warning,
		Meaning:   "Items have URLs, and their results are reused even if the objects there change.",
		Remedy:    `After a change, pass fresh=True or another reuse={"version": ...}; files=[] ends this warning`,
		Separator: ". ",
	})
	IndexHasPositions = define(TopicPython, &Kind{
		Name:      "index-has-positions",
		Severity:  Warning,
		Meaning:   "`index_column` has the positions of the records, which differ from the labels of the pandas index.",
		Remedy:    "call reset_index(drop=True) before you join, or pass the DataFrame",
		Separator: ": ",
	})
	PrunerUnused = define(TopicPython, &Kind{
		Name:     "pruner-unused",
		Severity: Warning,
		Meaning:  "The pruner of an Optuna study gets no values by which it could stop trials. Call `volley.report` in the trials.",
	})
	BestColumnEmpty = define(TopicPython, &Kind{
		Name:          "best-column-empty",
		Severity:      Warning,
		Meaning:       "`Results.best` was asked to rank by a column that has no values.",
		IsOutsideJobs: true,
	})
	PermitReportRefused = define(TopicPython, &Kind{
		Name:          "permit-report-refused",
		Severity:      Warning,
		Meaning:       "The worker has refused what a program reported about a permit of `volley.limit`.",
		IsOutsideJobs: true,
	})
)
