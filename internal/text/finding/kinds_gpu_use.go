// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the use of GPUs.
var (
	GPUUnused = define(topicNodes, &Kind{
		Name:      "gpu-unused",
		Severity:  Warning,
		Meaning:   "A task holds GPUs that it does not compute on.",
		Remedy:    "check which device the program chooses",
		Separator: ": ",
	})
	GPUHidden = define(topicNodes, &Kind{
		Name:           "gpu-hidden",
		Severity:       Warning,
		Meaning:        "A program loads a GPU library, but sees no GPU because its job asks for none.",
		Remedy:         "add `resources: {gpu: 1}` or `--set resources.gpu=1`, with 0 if the CPU is meant",
		FunctionRemedy: "pass gpu=1, or gpu=0 if the CPU is meant",
		Separator:      ": ",
	})
	GPUBusy = define(topicNodes, &Kind{
		Name:           "gpu-busy",
		Severity:       Warning,
		Meaning:        "Programs that are no tasks compute on a task's GPU.",
		Remedy:         "`nvidia-smi` shows who, and a lower `concurrency` or CUDA_VISIBLE_DEVICES keeps tasks off it",
		FunctionRemedy: "`nvidia-smi` shows who, and a lower concurrency= or CUDA_VISIBLE_DEVICES keeps tasks off it",
		Separator:      ": ",
	})
	GPUFault = define(topicNodes, &Kind{
		Name:     "gpu-fault",
		Severity: Warning,
		Meaning:  "The driver has reported an error of the program on a task's GPU.",
	})
	GPUNotDetected = define(topicNodes, &Kind{
		Name:          "gpu-not-detected",
		Severity:      Warning,
		Meaning:       "A machine has NVIDIA GPUs that Volley cannot see or assign.",
		Remedy:        "CUDA_VISIBLE_DEVICES= turns this warning off",
		Separator:     ". ",
		IsOutsideJobs: true,
	})
)
