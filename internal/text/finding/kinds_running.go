// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds that a command finds while it starts, joins, follows or repeats a job.
var (
	WorkRunsTwice = define(topicRunning, &Kind{
		Name:     "work-runs-twice",
		Severity: Warning,
		Meaning:  "An unfinished job is doing some or all of the same work.",
		Remedy:   "`volley cancel JOB --terminate` ends either job",
	})
	JoinedJobDiffers = define(topicRunning, &Kind{
		Name:     "joined-job-differs",
		Severity: Warning,
		Meaning:  "The command has joined a running job, which keeps its own settings, hosts and failed tasks.",
		Remedy:   "to change them, end it with `volley cancel <subject> --terminate` and run again",
	})
	InheritedProcessSettings = define(topicRunning, &Kind{
		Name:          "inherited-process-settings",
		Severity:      Warning,
		Meaning:       "Another command starts the tasks of this folder, so they get its niceness, CPUs or umask.",
		Remedy:        "to avoid that, wait for its end or name another --dir",
		IsOutsideJobs: true,
	})
	StateDirectoryLost = define(topicRunning, &Kind{
		Name:          "state-directory-lost",
		Severity:      Critical,
		Meaning:       "The state directory was moved or removed during the command, so nothing continues its jobs.",
		IsOutsideJobs: true,
	})
	MessageNotDelivered = define(topicRunning, &Kind{
		Name:          "message-not-delivered",
		Severity:      Warning,
		Meaning:       "A notification had not reached its receiver when the command ended.",
		Remedy:        "the next `volley run` or `volley dev` here tries again",
		IsOutsideJobs: true,
	})
	MachinesNotEnded = define(topicRunning, &Kind{
		Name:          "machines-not-ended",
		Severity:      Critical,
		Meaning:       "The command could not confirm that the machines of `--on` have ended, so they may still cost money. Check that with their provider.",
		IsOutsideJobs: true,
	})
	FlagIgnored = define(topicRunning, &Kind{
		Name:          "flag-ignored",
		Severity:      Warning,
		Meaning:       "A flag of the command has no effect on this job.",
		IsOutsideJobs: true,
	})
	StdinNotRead = define(topicRunning, &Kind{
		Name:      "stdin-not-read",
		Severity:  Info,
		Meaning:   "The command has data on its standard input, which the task does not get.",
		Remedy:    "write `volley run --stdin -- …` if it should, or `< /dev/null`",
		Separator: ": ",
	})
	UnknownQueue = define(topicRunning, &Kind{
		Name:     "unknown-queue",
		Severity: Warning,
		Meaning:  "A queue has no settings, although others have some. Its name may be misspelled.",
		Remedy:   "check its spelling with `volley queue ls`",
	})
	DataNotSent = define(topicRunning, &Kind{
		Name:     "data-not-sent",
		Severity: Warning,
		Meaning:  "Large data is not sent, although nodes may lack it. Put it at the same path on the nodes.",
	})
	InputUsedInPlace = define(topicRunning, &Kind{
		Name:     "input-used-in-place",
		Severity: Info,
		Meaning:  "An input cannot be sent, so nodes need it at the same path.",
	})
	NeedlessRepeat = define(topicRunning, &Kind{
		Name:     "needless-repeat",
		Severity: Info,
		Meaning:  "Tasks run again because of a file or folder that they may not depend on.",
		Remedy:   "if tasks do not read it, name it in `reuse.ignore` or in .volleyignore",
	})
	CompanionFailed = define(topicRunning, &Kind{
		Name:     "companion-failed",
		Severity: Warning,
		Meaning:  "The task that works beside a job's own, such as the writer of its table, has failed while they run. Remove the cause, and use `volley rerun` when the job has ended.",
	})
	MachineNotStarted = define(topicRunning, &Kind{
		Name:     "machine-not-started",
		Severity: Warning,
		Meaning:  "A launch in the pool of `--on` has failed or was refused.",
	})
	PinnedResultsReplaced = define(topicRunning, &Kind{
		Name:     "pinned-results-replaced",
		Severity: Critical,
		Meaning:  "`volley rerun` replaces the results of a pinned job. To keep them, repeat a task from `volley get --source` instead.",
	})
	RerunFilesChanged = define(topicRunning, &Kind{
		Name:     "rerun-files-changed",
		Severity: Warning,
		Meaning:  "`volley rerun` uses the files as they were at the job's submit, and some have changed since. `volley run` uses the new ones.",
	})
	RerunPackagesChanged = define(topicRunning, &Kind{
		Name:     "rerun-packages-changed",
		Severity: Warning,
		Meaning:  "`volley rerun` uses a Python environment that has changed since the job's submit.",
	})
	ImageTagMoved = define(topicRunning, &Kind{
		Name:      "image-tag-moved",
		Severity:  Warning,
		Meaning:   "`volley rerun` keeps the job's image, whose name means another image now.",
		Remedy:    "submit it again to use the new image",
		Separator: ": ",
	})
)
