// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds that `volley doctor` finds by itself.
var (
	CoordinatorSlow = define(topicAdministration, &Kind{
		Name:          "coordinator-slow",
		Severity:      Warning,
		Meaning:       "A coordinator takes long to answer, or its disk takes long to sync.",
		Remedy:        "check its load, and how long its disk takes to sync (`volley doctor --data` on its machine)",
		IsOutsideJobs: true,
	})
	CoordinatorVersionDiffers = define(topicAdministration, &Kind{
		Name:          "coordinator-version-differs",
		Severity:      Warning,
		Meaning:       "A coordinator is of another version than this program.",
		Remedy:        "upgrade to the same version",
		IsOutsideJobs: true,
	})
	DataDirectoryEmpty = define(topicAdministration, &Kind{
		Name:          "data-directory-empty",
		Severity:      Warning,
		Meaning:       "A directory has no state of a coordinator or a worker.",
		Remedy:        "give the server's --data directory; a server creates its files at its first start",
		IsOutsideJobs: true,
	})
	DataDirectoryDamaged = define(topicAdministration, &Kind{
		Name:          "data-directory-damaged",
		Severity:      Warning,
		Meaning:       "A server's file is torn or missing, as after a power cut. The server can start, and drops the damaged part.",
		IsOutsideJobs: true,
	})
	DiskSpaceLow = define(topicAdministration, &Kind{
		Name:          "disk-space-low",
		Severity:      Warning,
		Meaning:       "The disk of a data directory has less than 1 GiB or 100,000 inodes free.",
		Remedy:        "free some space before it runs out",
		IsOutsideJobs: true,
	})
	StateOnNetworkDisk = define(topicAdministration, &Kind{
		Name:          "state-on-network-disk",
		Severity:      Warning,
		Meaning:       "A coordinator's data directory is on a network file system that may lose what was synced: NFS with `soft`, SMB, 9p or FUSE.",
		Remedy:        "keep the state on a local disk, on Lustre, or on NFS that is mounted with hard",
		IsOutsideJobs: true,
	})
	GPUSetupIncomplete = define(topicAdministration, &Kind{
		Name:          "gpu-setup-incomplete",
		Severity:      Warning,
		Meaning:       "A machine with GPUs lacks the driver, a device file, persistence mode or the toolkit for containers.",
		Remedy:        "install the NVIDIA driver, or load it (sudo modprobe nvidia)",
		IsOutsideJobs: true,
	})
	SystemLimitLow = define(topicAdministration, &Kind{
		Name:          "system-limit-low",
		Severity:      Warning,
		Meaning:       "The limit on open files, processes or locked memory is too low for a server.",
		Remedy:        "raise it in the systemd unit, or in /etc/security/limits.conf",
		IsOutsideJobs: true,
	})
	TaskIsolationLimited = define(topicAdministration, &Kind{
		Name:          "task-isolation-limited",
		Severity:      Warning,
		Meaning:       "The kernel or its cgroups lack something that limits tasks, or keeps them apart.",
		Remedy:        "use a recent Linux, and delegate a cgroup of version 2 to the worker",
		IsOutsideJobs: true,
	})
	CertificateExpiring = define(topicAdministration, &Kind{
		Name:          "certificate-expiring",
		Severity:      Warning,
		Meaning:       "A certificate in a data directory is in the last quarter of its life.",
		Remedy:        "check the server's log: it should have been renewed at two thirds of its lifetime",
		IsOutsideJobs: true,
	})
)
