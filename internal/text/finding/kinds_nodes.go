// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the nodes on which tasks run.
var (
	HostFailsOften = define(topicNodes, &Kind{
		Name:     "host-fails-often",
		Severity: Warning,
		Meaning:  "Attempts fail far more often on one host than on the others. Check that host, or take it out with `volley node drain`.",
	})
	TaskSilent = define(topicNodes, &Kind{
		Name:     "task-silent",
		Severity: Warning,
		Meaning:  "A running task has shown no sign of life for unusually long.",
		Remedy:   "`volley why <subject> --stacks` shows where it is",
	})
	NodeDataDiffers = define(topicNodes, &Kind{
		Name:      "node-data-differs",
		Severity:  Warning,
		Default:   Fail,
		Meaning:   "A node has other data at a path than the submitter has, so no task starts there.",
		Remedy:    "copy the data with `rsync -a` and run again, or name it by a relative path in the project, which is sent (a link will do)",
		Separator: ": ",
	})
	SharedFolderDiffers = define(topicNodes, &Kind{
		Name:           "shared-folder-differs",
		Severity:       Warning,
		Default:        Fail,
		Meaning:        "A folder that was taken to be shared had other files on a node than the submitter's.",
		Remedy:         "with `sendData: true`, tasks get the submitter's files",
		FunctionRemedy: "with sendData=True, tasks get the submitter's files",
		CommandRemedy:  "with `--set sendData=true`, tasks get the submitter's files",
		Separator:      ": ",
	})
	NodePackagesDiffer = define(topicNodes, &Kind{
		Name:           "node-packages-differ",
		Severity:       Warning,
		Meaning:        "A node had other versions of Python or its packages than the submitter has.",
		Remedy:         "the key `environment` makes nodes install the versions that you name",
		CommandRemedy:  "`--set environment=FILE` makes nodes install the versions that you name",
		FunctionRemedy: "environment= makes nodes install the versions that you name",
		Separator:      ": ",
	})
	GPUListNotKept = define(topicNodes, &Kind{
		Name:      "gpu-list-not-kept",
		Severity:  Warning,
		Meaning:   "Tasks may get other GPUs than CUDA_VISIBLE_DEVICES lists.",
		Remedy:    "list enough GPUs by their UUIDs from `nvidia-smi -L`, or unset it",
		Separator: ": ",
	})
	SpotWorkRepeated = define(topicNodes, &Kind{
		Name:     "spot-work-repeated",
		Severity: Info,
		Meaning:  "The job would lose less work on Spot machines with checkpoints, another interval between them, or shorter tasks.",
	})
)
