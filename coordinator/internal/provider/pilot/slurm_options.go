// SPDX-License-Identifier: Apache-2.0

package pilot

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// sbatchOptions are those that matter here. A name stands before those that begin with it.
const sbatchOptions = `--time=-t --time-min --nodes=-N --ntasks=-n --ntasks-per-node --cpus-per-task=-c --cpus-per-gpu --mincpus
	--mem --mem-per-cpu --mem-per-gpu --gres --gpus=-G --gpus-per-node --gpus-per-task --exclusive --partition=-p --clusters=-M
	--output=-o --error=-e --job-name=-J --array=-a --wait=-W --wrap --test-only --quiet=-Q`

// sbatchValues are the user's options by their full names.
type sbatchValues map[string]string

func parseSbatchOptions(args []string) (sbatchValues, error) {
	options, err := splitOptions(args)
	values := sbatchValues{"--partition": os.Getenv("SBATCH_PARTITION")}
	for _, o := range options {
		for names := range strings.FieldsSeq(sbatchOptions) {
			if long, short, _ := strings.Cut(names, "="); o.name == short || strings.HasPrefix(long, o.name) {
				values[long] = o.value
				break
			}
		}
	}
	for _, name := range []string{"--job-name", "--array", "--wait", "--wrap", "--test-only", "--quiet"} {
		if values.hasAny(name) {
			return nil, reservedOption(name)
		}
	}
	if least, most, isRange := strings.Cut(values["--nodes"], "-"); isRange && least != most {
		return nil, fmt.Errorf("--nodes %s: want one number; --max bounds the machines of the pool", values["--nodes"])
	}
	return values, err
}

func (v sbatchValues) hasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { _, ok := v[name]; return ok })
}

// count reads [TYPE:]NUMBER.
func (v sbatchValues) count(name string) int64 {
	return leadingNumber(v[name][strings.LastIndexByte(v[name], ':')+1:])
}

// interpret leaves it to sbatch to refuse malformed values.
func (v sbatchValues) interpret() (o userOptions) {
	o.nodes = v.count("--nodes")
	nodes := max(o.nodes, 1)
	tasks := cmp.Or(v.count("--ntasks-per-node"), v.count("--ntasks")/nodes)
	o.gpus = cmp.Or(countGPUs(v["--gres"]), v.count("--gpus-per-node"), v.count("--gpus")/nodes, v.count("--gpus-per-task")*max(tasks, 1))
	o.cpus = max(v.count("--cpus-per-task")*max(tasks, 1), tasks, v.count("--cpus-per-gpu")*o.gpus, v.count("--mincpus"))
	o.memoryPerCPU, o.memoryPerGPU = parseMebibytes(v["--mem-per-cpu"], "m"), parseMebibytes(v["--mem-per-gpu"], "m")
	o.memory = cmp.Or(parseMebibytes(v["--mem"], "m"), o.memoryPerCPU*o.cpus, o.memoryPerGPU*o.gpus)
	o.seconds = parseSlurmTime(cmp.Or(v["--time-min"], v["--time"]))
	o.wholeNodes = v.hasAny("--exclusive") && v["--exclusive"] == ""
	o.hasOutput = v.hasAny("--output", "--error")
	return o
}

// countGPUs reads a list of NAME[:TYPE][:COUNT], to which sinfo adds sockets as in (S:0-1).
func countGPUs(gres string) (gpus int64) {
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

// parseSlurmTime reads M, M:S, H:M:S, D-H, D-H:M and D-H:M:S as seconds. Slurm rounds up to minutes.
func parseSlurmTime(s string) int64 {
	days, clock, hasDays := strings.Cut(s, "-")
	colons := 2
	if !hasDays {
		days, clock, colons = "", s, 1
	}
	clock += strings.Repeat(":0", max(colons-strings.Count(clock, ":"), 0))
	return 24*60*60*leadingNumber(days) + 60*divideUp(parseSeconds(clock), 60)
}
