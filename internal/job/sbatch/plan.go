// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	// DirectiveWord matches a word of a directive, with the parts of it that are in quotes.
	DirectiveWord = lazyregexp.New(`("[^"]*"|'[^']*'|\S)+`)
	// SrunCall matches a script that calls srun.
	SrunCall = lazyregexp.New(`(?m)^[^#\n]*\bsrun\s`)
	jobIDUse = lazyregexp.New(`\bSLURM_JOB_?ID\b`)
	quoted   = lazyregexp.New(`"([^"]*)"|'([^']*)'`)

	// The options of a kind replace each other.
	cpuOptions    = []string{"--cpus-per-task", "--cpus-per-gpu", "--mincpus"}
	memoryOptions = []string{"--mem", "--mem-per-cpu", "--mem-per-gpu"}
	gpuOptions    = []string{"--gres", "--gpus", "--gpus-per-node", "--gpus-per-task"}
	timeOptions   = []string{"--time", "--time-min"}
	// ignoredOptions would apply to the worker instead of the script.
	ignoredOptions = strings.Fields("--output --error --input --open-mode --mail-type --mail-user --requeue --signal --export-file --wait --wrap --test-only")
)

// ParseDirectives reads the #SBATCH lines before a script's first command.
func ParseDirectives(script string) (Values, error) {
	var args []string
	for line := range strings.Lines(text.Decode(script)) {
		if text := strings.TrimSpace(line); text != "" && text[0] != '#' {
			break
		}
		words := DirectiveWord.FindAllString(line, -1)
		if !strings.HasPrefix(line, "#SBATCH") || words[0] != "#SBATCH" {
			continue
		}
		for _, word := range words[1:] {
			if word[0] == '#' {
				break
			}
			args = append(args, quoted.ReplaceAllString(word, "$1$2"))
		}
	}
	return ParseValues(args)
}

// Job is a job that runs a script in a pool of Slurm.
type Job struct {
	// Text is that of the script and of the programs that it starts.
	Text       string
	Directives Values
	Resources  *volleyv1.Resources
	// HasManyTasks also holds for a map. IsMap says that its tasks may be too short for an allocation each.
	HasManyTasks, IsMap bool
	Pool                *volleyv1.Provider
	// OwnsPool says that the pool is made for this job alone, so the script may set its options.
	OwnsPool bool
}

// Plan is what the directives of a script become.
type Plan struct {
	Sbatch    *volleyv1.Sbatch
	Resources *volleyv1.Resources
	// PoolOptions go before the pool's own. Ignored names the options that have no effect.
	PoolOptions, Ignored []string
	// SharesJobID says that the script reads a job id that several of its tasks have. That is never so in its own pool.
	SharesJobID bool
	// MaxMachines is for the script's own pool, if that has no maximum. 0: the default is enough, since the pool sizes
	// allocations for the tasks that wait.
	MaxMachines uint32
}

// NewPlan gives each task an allocation of its own where sharing one would show: in the ranks that srun starts,
// or in files that are named after the job id. Other tasks follow each other in an allocation.
func NewPlan(j Job) Plan {
	given := givenValues(j.Pool)
	asked, defaults := j.Directives.Size(), poolDefaults(j, given)
	hasRanks, readsJobID, callsSrun := asked.Nodes > 1 || asked.Ranks > 1, jobIDUse.MatchString(j.Text), SrunCall.MatchString(j.Text)
	givenSize := given.Size()
	packsTasks := j.IsMap || givenSize.CPUs > max(asked.CPUs, 1) || givenSize.Nodes > 1 || givenSize.WholeNodes
	needsRealJobID := readsJobID && (callsSrun || !packsTasks) // srun cannot work with a made-up one
	needsAllocation := hasRanks || !j.HasManyTasks || needsRealJobID
	isOwn := j.OwnsPool && needsAllocation
	sharesJobID := !isOwn && j.HasManyTasks && readsJobID
	p := Plan{
		Sbatch:      &volleyv1.Sbatch{OwnAllocation: isOwn, OwnJobIds: sharesJobID && !callsSrun, FailsAtTimeLimit: j.OwnsPool && !j.IsMap && defaults.HasAny("--time")},
		Resources:   cmp.Or(proto.CloneOf(j.Resources), &volleyv1.Resources{}),
		SharesJobID: sharesJobID && callsSrun,
		Ignored:     slices.DeleteFunc(slices.Clone(ignoredOptions), func(name string) bool { return !j.Directives.HasAny(name) }),
	}

	all := maps.Clone(defaults)
	maps.Copy(all, given)
	size, r := all.Size(), p.Resources
	if isOwn {
		asked, r.CpuMilli = size, max(r.CpuMilli, 1000*size.CPUs)
	}
	p.Sbatch.RanksPerNode = uint32(min(asked.Ranks, size.Ranks))
	r.CpuMilli, r.Exclusive = cmp.Or(r.CpuMilli, 1000*min(asked.CPUs, size.CPUs)), r.Exclusive || asked.WholeNodes
	r.Gpu = cmp.Or(r.Gpu, min(asked.GPUs, size.GPUs))

	taskCPUs := max(divideUp(r.CpuMilli, 1000), 1)
	switch {
	case !j.OwnsPool:
		defaults.remove(slices.Concat(cpuOptions, gpuOptions, []string{"--ntasks", "--ntasks-per-node", "--exclusive"})...)
		p.Ignored = append(p.Ignored, slices.Sorted(maps.Keys(defaults))...)
		return p
	case size.CPUs == 0 && isOwn && !size.WholeNodes: // or the pool would ask for room for many tasks
		defaults["--cpus-per-task"] = fmt.Sprint(taskCPUs)
	case size.CPUs != taskCPUs && !r.Exclusive && size.Memory > 0 && defaults.HasAny("--mem"): // each of several tasks needs that much
		defaults.remove("--mem")
		defaults["--mem-per-cpu"] = fmt.Sprint(divideUp(size.Memory, taskCPUs))
	}
	if isOwn && size.Nodes == 0 && all.HasAny("--gpus", "--gpus-per-task") { // the worker must see the GPUs of its task
		defaults["--nodes"] = "1"
	}
	p.PoolOptions = defaults.args()
	isArray := j.HasManyTasks && !j.IsMap
	if isArray && (isOwn || holdsFixedTasks(size, r)) { // all indexes run at once, as under sbatch
		p.MaxMachines = scriptMachines
	}
	return p
}

// holdsFixedTasks reports whether the options decide how many tasks fit into an allocation.
func holdsFixedTasks(node Size, task *volleyv1.Resources) bool {
	isBoundByCPUs := node.CPUs > 0 && !node.WholeNodes
	isBoundByGPUs := node.GPUs > 0 && task.GetGpu() > 0
	return task.GetExclusive() || isBoundByCPUs || isBoundByGPUs
}

// givenValues returns what wins over a script: the options of a pool, and its flags as options.
func givenValues(pool *volleyv1.Provider) Values {
	given, _ := ParseValues(pool.GetSlurm().GetOptions()) // the coordinator reports the error
	size := pool.GetSize()
	for name, amount := range map[string]int64{
		"--mincpus": divideUp(size.GetCpuMilli(), 1000), "--mem": size.GetMemoryBytes() >> 20, "--gpus-per-node": size.GetGpu(), "--time": divideUp(pool.GetMaxRuntimeMs(), 60_000),
	} {
		if amount > 0 && !given.HasAny(name) {
			given[name] = fmt.Sprint(amount)
		}
	}
	return given
}

// poolDefaults returns the directives that are for a pool, and that nothing overrules.
func poolDefaults(j Job, given Values) Values {
	defaults, asked := maps.Clone(j.Directives), j.Directives.Size()
	for _, name := range []string{"account", "partition", "qos", "reservation"} {
		if value := os.Getenv("SBATCH_" + strings.ToUpper(name)); value != "" && defaults.HasAny("--"+name) {
			defaults["--"+name] = value
		}
	}
	defaults.remove(ignoredOptions...)
	defaults.remove("--job-name", "--array", "--chdir", "--export", "--quiet", "--no-requeue")
	defaults.remove(slices.Collect(maps.Keys(given))...)
	removeKind := func(kind []string, isTooSmall bool) {
		if isTooSmall || given.HasAny(kind...) {
			defaults.remove(kind...)
		}
	}
	lacksCPUs := asked.CPUs*1000 < j.Resources.GetCpuMilli()
	removeKind(cpuOptions, lacksCPUs)
	removeKind(memoryOptions, asked.Memory<<20 < j.Resources.GetMemoryBytes())
	removeKind(gpuOptions, asked.GPUs < j.Resources.GetGpu())
	removeKind(timeOptions, false)
	// A number of ranks fixes the CPUs of an allocation, so the pool would not add its own.
	if cpus := divideUp(max(j.Resources.GetCpuMilli(), j.Pool.GetSize().GetCpuMilli()), 1000); asked.Ranks > 0 && cpus > asked.Ranks && !defaults.HasAny(cpuOptions...) {
		defaults["--cpus-per-task"] = fmt.Sprint(divideUp(cpus, asked.Ranks))
	}
	for _, name := range timeOptions {
		if ParseTime(defaults[name]) == 60 {
			defaults[name] = "2" // a worker takes no task in its last minute
		}
	}
	return defaults
}
