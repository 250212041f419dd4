// SPDX-License-Identifier: Apache-2.0

package pilot

import (
	"cmp"
	"fmt"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// allocation is what a job asks for, or the most that it may. 0 in a field: open.
type allocation struct {
	// Of each node. Memory is in MiB.
	cpus, memory, gpus int64
	nodes              int64
	seconds            int64
}

func allocationOf(size *volleyv1.Resources, nodes uint32, runtimeMs int64) allocation {
	return allocation{divideUp(size.GetCpuMilli(), 1000), divideUp(size.GetMemoryBytes(), 1<<20), size.GetGpu(), int64(nodes), divideUp(runtimeMs, 1000)}
}

// withDefaults fills the open fields.
func (a allocation) withDefaults(d allocation) allocation {
	return allocation{cmp.Or(a.cpus, d.cpus), cmp.Or(a.memory, d.memory), cmp.Or(a.gpus, d.gpus), cmp.Or(a.nodes, d.nodes), cmp.Or(a.seconds, d.seconds)}
}

// userOptions is what the user's options of sbatch or qsub decide.
type userOptions struct {
	allocation
	// memoryPerCPU and memoryPerGPU are in MiB.
	memoryPerCPU, memoryPerGPU int64
	wholeNodes                 bool
	hasOutput                  bool
}

// nodeKind is nodes of one size in a partition or queue, within its limits.
type nodeKind struct {
	partition string
	allocation
}

func divideUp(n, by int64) int64 { return (n + by - 1) / by }

// lowerLimit returns the lower of two limits, of which 0 is none.
func lowerLimit(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// leadingNumber returns 0 for a text such as UNLIMITED.
func leadingNumber(s string) (n int64) {
	_, _ = fmt.Sscanf(s, "%d", &n)
	return n
}

// parseMebibytes reads 4G or 4gb. A number alone has defaultUnit, which is one of "bkmgt".
func parseMebibytes(s, defaultUnit string) int64 {
	unit := cmp.Or(strings.ToLower(strings.TrimLeft(s, "0123456789")), defaultUnit)
	return leadingNumber(s) << (10 * max(strings.IndexByte("bkmgt", unit[0]), 0)) >> 20
}

// parseSeconds reads [[HOURS:]MINUTES:]SECONDS.
func parseSeconds(s string) (seconds int64) {
	for part := range strings.SplitSeq(s, ":") {
		seconds = 60*seconds + leadingNumber(part)
	}
	return seconds
}

// option is -x or --name, its value, and the arguments that make it.
type option struct {
	name, value string
	args        []string
}

// splitOptions need not know which options take a value, since no other word may stand between them.
func splitOptions(args []string) (options []option, err error) {
	for len(args) > 0 {
		if len(args[0]) < 2 || args[0][0] != '-' || args[0] == "--" {
			return nil, fmt.Errorf("%q is no option: the pool writes the job's script", args[0])
		}
		o := option{args[0][:2], args[0][2:], args[:1]}
		if o.name == "--" {
			o.name, o.value, _ = strings.Cut(args[0], "=")
		}
		if o.name == args[0] && len(args) > 1 && !strings.HasPrefix(args[1], "-") {
			o.value, o.args = args[1], args[:2]
		}
		options, args = append(options, o), args[len(o.args):]
	}
	return options, nil
}

func reservedOption(name string) error {
	return fmt.Errorf("leave out %s: the pool names, writes and submits each job itself", name)
}
