// SPDX-License-Identifier: Apache-2.0

package finding

const topicRunning Topic = "Starting and following jobs"

// The kinds that a command finds while it starts, joins, follows or repeats a job.
var (
	WorkRunsTwice = define(topicRunning, &Kind{
		Name:     "work-runs-twice",
		Severity: Critical,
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
		Meaning:       "The command could not confirm that the machines of `--on` have ended, so they may still cost money.",
		IsOutsideJobs: true,
	})
)
