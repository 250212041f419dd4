// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about instances and the account that they run in.
var (
	InstancesMaybeUnreachable = define(topicAWS, &Kind{
		Name:          "instances-maybe-unreachable",
		Severity:      Warning,
		Meaning:       "The addresses or subnets may keep the instances, the coordinator and this machine from reaching each other.",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	SlowInstanceNetwork = define(topicAWS, &Kind{
		Name:          "slow-instance-network",
		Severity:      Warning,
		Meaning:       "Instances of a multi-node job lack EFA or a placement group.",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	CoordinatorInstanceOutdated = define(topicAWS, &Kind{
		Name:          "coordinator-instance-outdated",
		Severity:      Warning,
		Meaning:       "The coordinator instance exists already, and keeps its earlier network, profile or tags.",
		IsOutsideJobs: true,
	})
	DailyBudgetSpent = define(topicAWS, &Kind{
		Name:          "daily-budget-spent",
		Severity:      Warning,
		Meaning:       "What is left of the day's budget pays for no instance.",
		Remedy:        "raise --budget to start now",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	OnlySpotInstances = define(topicAWS, &Kind{
		Name:          "only-spot-instances",
		Severity:      Warning,
		Meaning:       "On-demand prices cannot be read, so only Spot instances start.",
		Remedy:        "allow pricing:GetProducts, or give --on-demand-price",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	CheaperGPUsExcluded = define(topicAWS, &Kind{
		Name:           "cheaper-gpus-excluded",
		Severity:       Info,
		Meaning:        "The job asks for 24 GiB of GPU memory, which is slightly more than GPUs with 24 GB have.",
		Remedy:         "write `memory: 24GB` if they are enough",
		Separator:      ": ",
		CommandRemedy:  "give `--set resources.gpu.memory=24GB` if they are enough",
		FunctionRemedy: "ask for \"24GB\" if they are enough",
	})
	BucketNotAccessible = define(topicAWS, &Kind{
		Name:      "bucket-not-accessible",
		Severity:  Warning,
		Meaning:   "A bucket that the job names does not exist, or the instances may have no right to use it. Check its name and its policy.",
		Separator: ": ",
	})
)
