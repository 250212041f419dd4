// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// scriptMachines is the maximum of a script's pool. It is no limit in effect: the site's own limits hold, as for sbatch.
	scriptMachines = 100_000
	// scriptLaunchesPerMinute lets an array of 1,000 reach the queue in two minutes, and spares the site's controller.
	scriptLaunchesPerMinute = 500
)

var (
	// ownOptions are heeded by Volley for the script. Given to sbatch, they would apply to its worker as well.
	ownOptions = strings.Fields(`--array --begin --chdir --dependency --error --export --get-user-env --hold --input --job-name
		--kill-on-invalid-dep --open-mode --output --parsable --priority --quiet --signal --test-only --verbose --wait --wrap`)
	// lostOptions are heeded by nobody. Slurm would mail once for each index, and about the worker.
	lostOptions = []string{"--mail-type", "--mail-user"}
	rankOptions = []string{"--nodes", "--ntasks", "--ntasks-per-node", "--exclusive"}
)

// ListLost returns those options of a batch script that have no effect on a real Slurm.
func ListLost(options Values) []string {
	return slices.DeleteFunc(slices.Clone(lostOptions), func(name string) bool { return !options.HasAny(name) })
}

// ForAllocation returns the options of a batch script that are for Slurm.
func ForAllocation(options Values) Values {
	left := maps.Clone(options)
	left.remove(slices.Concat(ownOptions, lostOptions)...)
	return left
}

// Script is a batch script that gets a pool of Slurm to itself.
type Script struct {
	// Options are those of the script and of its command line.
	Options Values
	// Resources are what the user has asked for besides, and Timeout is that of the job. They win over Options.
	Resources *volleyv1.Resources
	Timeout   time.Duration
	// Pool is that of --on. Its settings win over all others, unless IsNamed makes them defaults.
	Pool    *volleyv1.Pool
	IsNamed bool
}

// ScriptPlan gives each task of a script the job that sbatch would make for it.
type ScriptPlan struct {
	// Pool has no name.
	Pool      *volleyv1.Pool
	Sbatch    *volleyv1.Sbatch
	Resources *volleyv1.Resources
	// Timeout is 0 if the site's default time holds.
	Timeout time.Duration
}

// NewScriptPlan leaves it to sbatch to refuse options.
func NewScriptPlan(s Script) ScriptPlan {
	options := ForAllocation(s.Options)
	ofPool := givenValues(s.Pool.GetProvider())
	options.override(listOverrides(s, options))
	if s.IsNamed { // its allocations are sized for many tasks
		ofPool.remove(slices.Concat(cpuOptions, memoryOptions, gpuOptions, rankOptions)...)
		ofPool.override(options)
		options = ofPool
	} else {
		options.override(ofPool)
	}
	size := options.SizeOfScript()
	plan := ScriptPlan{
		Pool:      newScriptPool(s.Pool, options),
		Sbatch:    &volleyv1.Sbatch{OwnAllocation: true, RanksPerNode: uint32(size.Ranks)},
		Resources: &volleyv1.Resources{CpuMilli: 1000 * size.CPUs, Gpu: size.GPUs}, // the rest is Slurm's to keep
		Timeout:   time.Duration(ParseTime(options["--time"])) * time.Second,
	}
	if s.Timeout > 0 && roundUpToMinutes(s.Timeout) == int64(plan.Timeout.Minutes()) {
		plan.Timeout = s.Timeout
	}
	return plan
}

func roundUpToMinutes(d time.Duration) int64 { return divideUp(int64(d), int64(time.Minute)) }

// listOverrides returns the resources and the timeout of a job as options.
func listOverrides(s Script, options Values) Values {
	overrides := Values{}
	if cpus := divideUp(s.Resources.GetCpuMilli(), 1000); cpus > 0 {
		overrides["--cpus-per-task"] = fmt.Sprint(divideUp(cpus, max(options.Size().Ranks, 1)))
	}
	if bytes := s.Resources.GetMemoryBytes(); bytes > 0 {
		overrides["--mem"] = fmt.Sprint(divideUp(bytes, 1<<20))
	}
	if gpus := s.Resources.GetGpu(); gpus > 0 {
		overrides["--gpus-per-node"] = strings.TrimPrefix(fmt.Sprint(strings.ToLower(s.Resources.GetGpuRequest().GetModel()), ":", gpus), ":")
	}
	if s.Resources.GetExclusive() {
		overrides["--exclusive"] = ""
	}
	if minutes := roundUpToMinutes(s.Timeout); minutes > 0 && 60*minutes != ParseTime(options["--time"]) {
		overrides["--time"] = fmt.Sprint(minutes)
	}
	return overrides
}

// newScriptPool returns a copy of a pool that submits with the options.
func newScriptPool(from *volleyv1.Pool, options Values) *volleyv1.Pool {
	provider := proto.CloneOf(from.GetProvider())
	scaling := cmp.Or(proto.CloneOf(from.GetScaling()), &volleyv1.Scaling{})
	provider.Kind = &volleyv1.Provider_Slurm{Slurm: &volleyv1.PilotProvider{Options: options.args(), OneWorker: true, ForBatchScripts: true}}
	provider.Size = nil // it is in the options, and so is the time
	provider.MaxRuntimeMs = 0
	scaling.MinMachines = 0
	scaling.MinCpus = 0
	scaling.MaxMachines = cmp.Or(scaling.MaxMachines, new(uint32(scriptMachines)))
	scaling.LaunchesPerMinute = cmp.Or(scaling.LaunchesPerMinute, scriptLaunchesPerMinute)
	return &volleyv1.Pool{Provider: provider, Scaling: scaling}
}
