// SPDX-License-Identifier: Apache-2.0

package finding

// Remedies that several kinds have.
const (
	clockRemedy   = "run chrony or systemd-timesyncd on both machines"
	storeRemedy   = "check the store's mount or network, its free space, and the credentials on that machine"
	renewalRemedy = "check its log: renewal needs a leader"
)

// The kinds that package health finds. Users' alerts depend on their names and severities.
var (
	NoLeader = define(topicClusterProblems, &Kind{
		Name:          "no-leader",
		Severity:      Critical,
		Meaning:       "No coordinator leads.",
		Remedy:        "check the logs of the coordinators: a majority of them must reach each other",
		IsOutsideJobs: true,
	})
	NoMajority = define(topicClusterProblems, &Kind{
		Name:          "no-majority",
		Severity:      Critical,
		Meaning:       "Too few coordinators answer.",
		Remedy:        "start the others",
		IsOutsideJobs: true,
	})
	GPUFailed = define(topicClusterProblems, &Kind{
		Name:          "gpu-failed",
		Severity:      Critical,
		Meaning:       "A GPU has failed or has vanished, and nobody has cordoned it.",
		Remedy:        "repair it, restart its worker and run `volley gpu uncordon UUID`; until then, `volley gpu cordon UUID` takes it off this list",
		IsOutsideJobs: true,
	})
	NodeClosed = define(topicClusterProblems, &Kind{
		Name:          "node-closed",
		Severity:      Critical,
		Meaning:       "A node takes no work, because no task can start there or its `--health-check` fails.",
		Remedy:        "repair it; it then takes work again by itself",
		IsOutsideJobs: true,
	})
	NodeLacksHomes = define(topicClusterProblems, &Kind{
		Name:          "node-lacks-homes",
		Severity:      Warning,
		Meaning:       "A node lacks home directories that other nodes have, and gets no jobs of their accounts that those can run.",
		Remedy:        "mount the homes there; it then takes those tasks again by itself",
		IsOutsideJobs: true,
	})
	NodeDiskFull = define(topicClusterProblems, &Kind{
		Name:          "node-disk-full",
		Severity:      Critical,
		Meaning:       "A worker lacks space or inodes, or its disk has turned read-only, whether or not a task waits.",
		Remedy:        "free some space there (`volley du` shows which jobs hold it, `volley rm` deletes them); it then takes work again",
		IsOutsideJobs: true,
	})
	CoordinatorDiskFull = define(topicClusterProblems, &Kind{
		Name:          "coordinator-disk-full",
		Severity:      Critical,
		Meaning:       "A coordinator has too little space for new jobs.",
		Remedy:        "free some space there (`volley rm` deletes jobs that have ended)",
		IsOutsideJobs: true,
	})
	NodeStoreFailing = define(topicClusterProblems, &Kind{
		Name:          "node-store-failing",
		Severity:      Critical,
		Meaning:       "A worker cannot write to its `--store`.",
		Remedy:        storeRemedy,
		IsOutsideJobs: true,
	})
	CoordinatorStoreFailing = define(topicClusterProblems, &Kind{
		Name:          "coordinator-store-failing",
		Severity:      Critical,
		Meaning:       "A coordinator cannot write to its `--store`.",
		Remedy:        storeRemedy + "; under systemd, a directory must be in the unit's ReadWritePaths=",
		IsOutsideJobs: true,
	})
	AuditLogFailing = define(topicClusterProblems, &Kind{
		Name:          "audit-log-failing",
		Severity:      Critical,
		Meaning:       "A coordinator cannot write its audit log.",
		Remedy:        "fix the disk of its data directory: it recovers once the log can be written",
		IsOutsideJobs: true,
	})
	CoordinatorCertificateExpired = define(topicClusterProblems, &Kind{
		Name:          "coordinator-certificate-expired",
		Severity:      Critical,
		Meaning:       "A coordinator's certificate has ended.",
		Remedy:        renewalRemedy,
		IsOutsideJobs: true,
	})
	ClockWrong = define(topicClusterProblems, &Kind{
		Name:          "clock-wrong",
		Severity:      Critical,
		Meaning:       "A coordinator's clock is 30 s or more from the leader's, or is before the time of the backup that it restores.",
		Remedy:        clockRemedy,
		IsOutsideJobs: true,
	})
	CoordinatorLost = define(topicClusterProblems, &Kind{
		Name:          "coordinator-lost",
		Severity:      Warning,
		Meaning:       "A coordinator does not answer the leader.",
		Remedy:        "start it; if it is permanently gone, remove it with `volley coordinator leave`",
		IsOutsideJobs: true,
	})
	CoordinatorBehind = define(topicClusterProblems, &Kind{
		Name:          "coordinator-behind",
		Severity:      Warning,
		Meaning:       "A coordinator is more than 10,000 records behind.",
		Remedy:        "check its disk (`volley doctor --data` there) and the network to it",
		IsOutsideJobs: true,
	})
	CoordinatorDiskLow = define(topicClusterProblems, &Kind{
		Name:          "coordinator-disk-low",
		Severity:      Warning,
		Meaning:       "A coordinator has less than 1 GiB free.",
		Remedy:        "free some space before it runs out",
		IsOutsideJobs: true,
	})
	CoordinatorRenewalOverdue = define(topicClusterProblems, &Kind{
		Name:          "coordinator-renewal-overdue",
		Severity:      Warning,
		Meaning:       "A coordinator's certificate is in the last quarter of its life.",
		Remedy:        renewalRemedy,
		IsOutsideJobs: true,
	})
	NodeRenewalOverdue = define(topicClusterProblems, &Kind{
		Name:          "node-renewal-overdue",
		Severity:      Warning,
		Meaning:       "A worker's certificate is in the last quarter of its life.",
		Remedy:        "check its worker's log, its clock, and that its data directory can be written",
		IsOutsideJobs: true,
	})
	AdminLoginExpiring = define(topicClusterProblems, &Kind{
		Name:          "admin-login-expiring",
		Severity:      Warning,
		Meaning:       "The last admin's login has about a week left, or has ended.",
		Remedy:        "run any command as an admin, which renews the login; once it has expired, `volley coordinator admin-token --data DIR` on a coordinator makes a token for `volley login`",
		IsOutsideJobs: true,
	})
	AuthorityExpiring = define(topicClusterProblems, &Kind{
		Name:          "authority-expiring",
		Severity:      Warning,
		Meaning:       "The cluster's certificate authority ends within 180 days.",
		Remedy:        "the authority cannot be replaced: move to a new cluster, made with `volley coordinator init`",
		IsOutsideJobs: true,
	})
	ClockSkewed = define(topicClusterProblems, &Kind{
		Name:          "clock-skewed",
		Severity:      Warning,
		Meaning:       "A coordinator's clock is 1 s or more from the leader's or this machine's, or this machine's is not synchronised.",
		Remedy:        clockRemedy,
		IsOutsideJobs: true,
	})
	NodeLost = define(topicClusterProblems, &Kind{
		Name:          "node-lost",
		Severity:      Warning,
		Meaning:       "A node has vanished, until it returns or `volley node rm` removes it.",
		Remedy:        "check these machines; `volley node rm` removes them",
		IsOutsideJobs: true,
	})
	DrainStuck = define(topicClusterProblems, &Kind{
		Name:          "drain-stuck",
		Severity:      Warning,
		Meaning:       "Tasks remain two minutes after the deadline of a drain.",
		Remedy:        "check those tasks: their grace period may be long, or the node hangs",
		IsOutsideJobs: true,
	})
	TransfersStalled = define(topicClusterProblems, &Kind{
		Name:          "transfers-stalled",
		Severity:      Warning,
		Meaning:       "Tasks wait because inputs, outputs or checkpoints cannot be moved.",
		Remedy:        "check the store, the coordinators' disks and the network; `volley why` of a job that runs there, and the worker's log, have the error",
		IsOutsideJobs: true,
	})
	QueueBlocked = define(topicClusterProblems, &Kind{
		Name:          "queue-blocked",
		Severity:      Warning,
		Meaning:       "A job would not start even if all other work ended.",
		Remedy:        "`volley why JOB` says what it lacks: add such a node, or cancel the job",
		IsOutsideJobs: true,
	})
	LimitExhausted = define(topicClusterProblems, &Kind{
		Name:          "limit-exhausted",
		Severity:      Warning,
		Meaning:       "A limit's budget or stock is used up.",
		Remedy:        "`volley limit show NAME` has the details, and `volley limit set NAME` can allow more",
		IsOutsideJobs: true,
	})
	PoolPaused = define(topicClusterProblems, &Kind{
		Name:          "pool-paused",
		Severity:      Warning,
		Meaning:       "A pool starts no machines, after failures.",
		Remedy:        "`volley pool show NAME` has the error; fix its cause, and run `volley pool resume NAME`",
		IsOutsideJobs: true,
	})
	ReceiverFailing = define(topicClusterProblems, &Kind{
		Name:          "receiver-failing",
		Severity:      Warning,
		Meaning:       "Messages wait for a receiver that does not take them.",
		Remedy:        "`volley notify ls` has the error",
		IsOutsideJobs: true,
	})
	BareMajority = define(topicClusterProblems, &Kind{
		Name:          "bare-majority",
		Severity:      Info,
		Meaning:       "No further coordinator may fail.",
		Remedy:        "restart the ones that are down: one more failure stops the cluster",
		IsOutsideJobs: true,
	})
	TwoCoordinators = define(topicClusterProblems, &Kind{
		Name:          "two-coordinators",
		Severity:      Info,
		Meaning:       "The cluster has exactly two coordinators.",
		Remedy:        "run one or three coordinators",
		IsOutsideJobs: true,
	})
	StoreOpen = define(topicClusterProblems, &Kind{
		Name:          "store-open",
		Severity:      Info,
		Meaning:       "Every user can enter a store's directory.",
		Remedy:        "run `chmod o-rwx` on that directory, which must belong to the coordinator's account or to a group of all servers",
		IsOutsideJobs: true,
	})
	NoReadyNode = define(topicClusterProblems, &Kind{
		Name:          "no-ready-node",
		Severity:      Info,
		Meaning:       "No node accepts work.",
		Remedy:        "start workers with `volley worker`, or resume drained ones with `volley node resume`",
		IsOutsideJobs: true,
	})
	NodeVersionDiffers = define(topicClusterProblems, &Kind{
		Name:          "node-version-differs",
		Severity:      Info,
		Meaning:       "A worker's version is not the leader's.",
		Remedy:        "upgrade them one at a time: drain, stop, start, resume",
		IsOutsideJobs: true,
	})
	NodeNameShared = define(topicClusterProblems, &Kind{
		Name:          "node-name-shared",
		Severity:      Info,
		Meaning:       "Several nodes have the same name.",
		Remedy:        "give them unique names with --name",
		IsOutsideJobs: true,
	})
)
