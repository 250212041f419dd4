// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds of the Python package.
var (
	RandomGeneratorCopied = define(TopicPython, &Kind{
		Name:      "random-generator-copied",
		Severity:  Warning,
		Default:   Fail,
		Meaning:   "The function uses a random generator of the script, so all tasks draw the same numbers.",
		Remedy:    "create it in the function",
		Separator: ": ",
	})
	ModuleChangesNotSent = define(TopicPython, &Kind{
		Name:     "module-changes-not-sent",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "The script has changed a variable of one of its modules, and tasks get the module without that change.",
		Remedy:   "make them in the task",
	})
	VolleyImportedLate = define(TopicPython, &Kind{
		Name:      "volley-imported-late",
		Severity:  Warning,
		Meaning:   "The script has used a module before `import volley`, so Volley cannot tell what it has changed there.",
		Remedy:    "import it first",
		Separator: ": ",
	})
	ScriptVariablesNotPassed = define(TopicPython, &Kind{
		Name:      "script-variables-not-passed",
		Severity:  Warning,
		Meaning:   "The function reads environment variables that the script has and its tasks lack.",
		Remedy:    "give passEnv=<names>, or secrets= for a key",
		Separator: ": ",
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
	ClassNeverCalled = define(TopicPython, &Kind{
		Name:      "class-never-called",
		Severity:  Warning,
		Meaning:   "`volley.map` got a `functools.partial` of a class, so its results are instances of that class.",
		Remedy:    "give a subclass whose __init__ needs no arguments, or use volley.map_batches, which takes arguments for __init__",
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
	JobNotAwaited = define(TopicPython, &Kind{
		Name:      "job-not-awaited",
		Severity:  Warning,
		Meaning:   "A job is stopped, because its script has ended or has dropped the iterator of its results.",
		Remedy:    "call wait() or results() on a sweep",
		Separator: ": ",
	})
	JobFailureNotChecked = define(TopicPython, &Kind{
		Name:     "job-failure-not-checked",
		Severity: Warning,
		Meaning:  "A job has failed for a reason that no task shows, and the script has waited for it without `check=True`.",
	})
	PoolNeedsWait = define(TopicPython, &Kind{
		Name:     "pool-needs-wait",
		Severity: Info,
		Meaning:  "A job was submitted to a pool of this folder, which starts machines only while a command runs.",
	})
	TransformNotApplied = define(TopicPython, &Kind{
		Name:      "transform-not-applied",
		Severity:  Warning,
		Default:   Fail,
		Meaning:   "A Hugging Face `Dataset` has a transform, but the function gets the stored records.",
		Remedy:    "pass it as prepare=",
		Separator: ": ",
	})
	IndexHasPositions = define(TopicPython, &Kind{
		Name:      "index-has-positions",
		Severity:  Warning,
		Meaning:   "`index_column` has the positions of the records, which differ from the labels of the pandas index.",
		Remedy:    "call reset_index(drop=True) before you join, or pass the DataFrame",
		Separator: ": ",
	})
	TrialFailed = define(TopicPython, &Kind{
		Name:     "trial-failed",
		Severity: Warning,
		Meaning:  "A trial of `volley.optimize` has raised an exception that `catch` names.",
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
	LimitOutsideTask = define(TopicPython, &Kind{
		Name:          "limit-outside-task",
		Severity:      Warning,
		Meaning:       "`volley.limit` was used outside a task, where it limits nothing.",
		IsOutsideJobs: true,
	})
	PermitReportRefused = define(TopicPython, &Kind{
		Name:          "permit-report-refused",
		Severity:      Warning,
		Meaning:       "The worker has refused what a program reported about a permit of `volley.limit`.",
		IsOutsideJobs: true,
	})
)
