// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// knownOptions are those that matter here. A name stands before those that begin with it.
const knownOptions = `--time=-t --time-min --nodes=-N --ntasks=-n --ntasks-per-node --cpus-per-task=-c --cpus-per-gpu --mincpus
	--mem --mem-per-cpu --mem-per-gpu --gres --gpus=-G --gpus-per-node --gpus-per-task --exclusive --partition=-p --clusters=-M
	--output=-o --error=-e --job-name=-J --array=-a --wait=-W --wrap --test-only --quiet=-Q --input=-i --chdir=-D --account=-A --qos=-q`

// fullName spells out a short or abbreviated option, if it is known.
func fullName(name string) string {
	for names := range strings.FieldsSeq(knownOptions) {
		if long, short, _ := strings.Cut(names, "="); name == short || strings.HasPrefix(long, name) {
			return long
		}
	}
	return name
}

// Values are options by their full names. The last of an option counts.
type Values map[string]string

// ParseValues reads arguments of sbatch.
func ParseValues(args []string) (Values, error) {
	options, err := SplitOptions(args)
	values := Values{}
	for _, o := range options {
		values[fullName(o.Name)] = o.Value
	}
	return values, err
}

// args returns the options as arguments, in the order of their names.
func (v Values) args() (args []string) {
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if v[name] == "" || len(name) == len("-C") {
			args = append(args, name+v[name])
		} else {
			args = append(args, name+"="+v[name])
		}
	}
	return args
}

func (v Values) remove(names ...string) {
	for _, name := range names {
		delete(v, name)
	}
}

// override sets options, each in place of all of its kind.
func (v Values) override(with Values) {
	for _, kind := range [][]string{cpuOptions, memoryOptions, gpuOptions, timeOptions} {
		if with.HasAny(kind...) {
			v.remove(kind...)
		}
	}
	maps.Copy(v, with)
}

func (v Values) HasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { _, ok := v[name]; return ok })
}

// count reads [TYPE:]NUMBER.
func (v Values) count(name string) int64 {
	return LeadingNumber(v[name][strings.LastIndexByte(v[name], ':')+1:])
}

// Size is what options ask for on each node. Memory is in MiB. 0 in a field: open.
type Size struct {
	Nodes, Ranks, CPUs, GPUs           int64
	Memory, MemoryPerCPU, MemoryPerGPU int64
	Seconds                            int64
	WholeNodes                         bool
}

// Size leaves it to sbatch to refuse malformed values.
func (v Values) Size() (s Size) {
	s.Nodes = v.count("--nodes")
	nodes := max(s.Nodes, 1)
	s.Ranks = cmp.Or(v.count("--ntasks-per-node"), v.count("--ntasks")/nodes)
	s.GPUs = cmp.Or(CountGPUs(v["--gres"]), v.count("--gpus-per-node"), v.count("--gpus")/nodes, v.count("--gpus-per-task")*max(s.Ranks, 1))
	s.CPUs = max(v.count("--cpus-per-task")*max(s.Ranks, 1), s.Ranks, v.count("--cpus-per-gpu")*s.GPUs, v.count("--mincpus"))
	s.MemoryPerCPU, s.MemoryPerGPU = ParseMebibytes(v["--mem-per-cpu"], "m"), ParseMebibytes(v["--mem-per-gpu"], "m")
	s.Memory = cmp.Or(ParseMebibytes(v["--mem"], "m"), s.MemoryPerCPU*s.CPUs, s.MemoryPerGPU*s.GPUs)
	s.Seconds = ParseTime(cmp.Or(v["--time-min"], v["--time"]))
	s.WholeNodes = v.HasAny("--exclusive") && v["--exclusive"] == ""
	return s
}

// SizeOfScript is what the task of a batch script takes of its worker, and so what that offers. GPUs that Slurm may
// spread over nodes as it likes do not count, since the worker may see fewer.
func (v Values) SizeOfScript() Size {
	s := v.Size()
	s.CPUs = max(s.CPUs, 1)
	isOnOneNode := v["--nodes"] == "1" || (s.Nodes == 0 && s.Ranks <= 1)
	if !isOnOneNode && CountGPUs(v["--gres"]) == 0 && !v.HasAny("--gpus-per-node") {
		s.GPUs = 0
	}
	return s
}

// CountGPUs reads a list of NAME[:TYPE][:COUNT], to which sinfo adds sockets as in (S:0-1).
func CountGPUs(gres string) (gpus int64) {
	for item := range strings.SplitSeq(gres, ",") {
		item, _, _ = strings.Cut(item, "(")
		if parts := strings.Split(item, ":"); parts[0] == "gpu" {
			count, err := strconv.ParseInt(parts[len(parts)-1], 10, 64)
			if err != nil {
				count = 1
			}
			gpus += count
		}
	}
	return gpus
}

// ParseTime reads M, M:S, H:M:S, D-H, D-H:M and D-H:M:S as seconds. Slurm rounds up to minutes.
func ParseTime(s string) int64 {
	days, clock, hasDays := strings.Cut(s, "-")
	colons := 2
	if !hasDays {
		days, clock, colons = "", s, 1
	}
	clock += strings.Repeat(":0", max(colons-strings.Count(clock, ":"), 0))
	return 24*60*60*LeadingNumber(days) + 60*divideUp(ParseSeconds(clock), 60)
}

func divideUp(n, by int64) int64 { return (n + by - 1) / by }
