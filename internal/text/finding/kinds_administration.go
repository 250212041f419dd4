// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds of the commands that manage a folder or a cluster.
var (
	CheckIncomplete = define(topicAdministration, &Kind{
		Name:          "check-incomplete",
		Severity:      Warning,
		Meaning:       "A command could not read something, and has left it out of its report.",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	NameNotKnown = define(topicAdministration, &Kind{
		Name:          "name-not-known",
		Severity:      Warning,
		Meaning:       "A setting names a user or a group that has no login, or a pool that has no node. The name may be misspelled.",
		Remedy:        "check its spelling",
		IsOutsideJobs: true,
	})
	JobOfOtherProject = define(topicAdministration, &Kind{
		Name:          "job-of-other-project",
		Severity:      Warning,
		Meaning:       "A name means a job from another folder, although this folder has an older job of that name. Give the id of the job that you mean.",
		IsOutsideJobs: true,
	})
	KeptJobsFillDisk = define(topicAdministration, &Kind{
		Name:          "kept-jobs-fill-disk",
		Severity:      Warning,
		Meaning:       "Jobs that do not age take much of the disk.",
		Remedy:        "`volley du` lists them, and `volley rm <jobs>` deletes the largest",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	TokenLacksGroups = define(topicAdministration, &Kind{
		Name:          "token-lacks-groups",
		Severity:      Warning,
		Meaning:       "A new token lacks groups that its user's present logins keep.",
		Remedy:        "to take that away, run `volley identity revoke <role>/<subject>` before the token is used",
		IsOutsideJobs: true,
	})
	DefaultMemoryUnset = define(topicAdministration, &Kind{
		Name:          "default-memory-unset",
		Severity:      Warning,
		Meaning:       "A queue has a maximum of memory and no default, so a task that names none reserves the maximum.",
		Remedy:        "set --default-memory too",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	BudgetStartsNow = define(topicAdministration, &Kind{
		Name:          "budget-starts-now",
		Severity:      Info,
		Meaning:       "A limit's new budget does not count what was spent before it was set.",
		IsOutsideJobs: true,
	})
	TeamsNeedsCards = define(topicAdministration, &Kind{
		Name:          "teams-needs-cards",
		Severity:      Warning,
		Meaning:       "A plain webhook leads to a workflow of Teams, which shows only cards.",
		Remedy:        "for Teams, use --teams-url-file",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	ReceiverMissing = define(topicAdministration, &Kind{
		Name:          "receiver-missing",
		Severity:      Warning,
		Meaning:       "A schedule names a receiver that does not exist, so its messages are lost. Add the receiver, or correct its name.",
		IsOutsideJobs: true,
	})
	DayRunsTwice = define(topicAdministration, &Kind{
		Name:          "day-runs-twice",
		Severity:      Warning,
		Meaning:       "A schedule runs again for a day that has had its run.",
		IsOutsideJobs: true,
	})
	SchedulesNotServed = define(topicAdministration, &Kind{
		Name:          "schedules-not-served",
		Severity:      Info,
		Meaning:       "The schedules of a folder fire only while `volley dev` runs there.",
		IsOutsideJobs: true,
	})
)
