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
)
