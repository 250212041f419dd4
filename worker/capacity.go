// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
)

// DetectCapacity returns the CPUs and the memory that a worker on this machine offers unless it is told otherwise.
func DetectCapacity() *volleyv1.Resources {
	r := detectCapacity(nil)
	return &volleyv1.Resources{CpuMilli: r.cpu, MemoryBytes: r.memory}
}

// detectCapacity fills in the CPU and memory that the operator did not set.
func detectCapacity(c *volleyv1.Resources) resources {
	r := resources{c.GetCpuMilli(), c.GetMemoryBytes(), c.GetGpu() * devices.Whole}
	if r.cpu == 0 {
		// NumCPU respects the affinity mask; a container's quota is in its cgroup. GOMAXPROCS would be
		// wrong: it is never below 2, and the user may set it.
		r.cpu = int64(runtime.NumCPU()) * 1000
		for _, q := range []int64{systemLimits.cpuMilli(), allocatedCPUs(os.Getenv) * 1000} {
			if q > 0 {
				r.cpu = min(r.cpu, q)
			}
		}
	}
	if r.memory == 0 {
		r.memory = physicalMemory()
		for _, m := range []int64{systemLimits.memoryBytes(), slurmMemory(os.Getenv)} {
			if m > 0 && (r.memory == 0 || m < r.memory) {
				r.memory = m
			}
		}
	}
	return r
}

// allocatedCPUs returns the CPUs that Slurm, PBS Pro or Torque has given to this process's job on this node,
// which they need not enforce; 0: no job.
func allocatedCPUs(getenv func(string) string) int64 {
	var text string
	switch {
	case getenv("SLURM_JOB_ID") != "":
		text = getenv("SLURM_CPUS_ON_NODE")
	case getenv("PBS_JOBID") != "":
		text = cmp.Or(getenv("NCPUS"), getenv("PBS_NUM_PPN"))
	}
	n, _ := strconv.ParseUint(text, 10, 32) // 0 if it is no number
	return int64(n)
}

// slurmMemory returns the bytes that Slurm has given to this process's job on this node; 0: no job, or all
// memory. Slurm need not enforce them by a cgroup. Its variables count MiB (Slurm 23.02, sbatch(1), "OUTPUT
// ENVIRONMENT VARIABLES", --mem).
func slurmMemory(getenv func(string) string) int64 {
	number := func(name string, bits int) int64 {
		n, err := strconv.ParseUint(getenv(name), 10, bits)
		if err != nil {
			return 0
		}
		return int64(n)
	}
	if getenv("SLURM_JOB_ID") == "" {
		return 0
	}
	// The sizes in bits keep the product from overflowing.
	return cmp.Or(number("SLURM_MEM_PER_NODE", 40), number("SLURM_MEM_PER_CPU", 26)*number("SLURM_CPUS_ON_NODE", 16)) << 20
}

// cgroupLimits reads the limits of this process's cgroups.
type cgroupLimits struct {
	read func(path string) string // returns "" if the file does not exist
}

// dirs returns the directories of the process's cgroup and its ancestors, any of which may hold the limit,
// for a v1 controller or "" for v2. The root of the mount is always included: in a container it is often
// the process's own cgroup, while /proc/self/cgroup names a path that is valid only outside.
func (l cgroupLimits) dirs(controller string) []string {
	mount := "/sys/fs/cgroup"
	if controller != "" {
		mount = filepath.Join(mount, controller)
	}
	dirs := []string{mount}
	for line := range strings.Lines(l.read("/proc/self/cgroup")) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) != 3 {
			continue
		}
		match := controller == "" && f[0] == "0" && f[1] == ""
		for c := range strings.SplitSeq(f[1], ",") {
			match = match || controller != "" && c == controller
		}
		if !match {
			continue
		}
		for p := filepath.Clean(f[2]); p != "/" && p != "."; p = filepath.Dir(p) {
			dirs = append(dirs, filepath.Join(mount, p))
		}
	}
	return dirs
}

func (l cgroupLimits) readInt(path string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(l.read(path)), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// cpuMilli is the smallest CPU quota; 0: none.
func (l cgroupLimits) cpuMilli() int64 {
	var least int64
	note := func(quota, period int64) {
		if quota > 0 && period > 0 {
			if m := quota * 1000 / period; least == 0 || m < least {
				least = m
			}
		}
	}
	for _, dir := range l.dirs("") {
		if f := strings.Fields(l.read(filepath.Join(dir, "cpu.max"))); len(f) == 2 && f[0] != "max" {
			quota, err := strconv.ParseInt(f[0], 10, 64)
			period, perr := strconv.ParseInt(f[1], 10, 64)
			if err == nil && perr == nil {
				note(quota, period)
			}
		}
	}
	for _, dir := range l.dirs("cpu") {
		note(l.readInt(filepath.Join(dir, "cpu.cfs_quota_us")), l.readInt(filepath.Join(dir, "cpu.cfs_period_us")))
	}
	return least
}

// memoryBytes is the smallest memory limit; 0: none.
func (l cgroupLimits) memoryBytes() int64 {
	var least int64
	note := func(n int64) {
		// For "no limit", v1 has a huge number.
		if n > 0 && n < 1<<60 && (least == 0 || n < least) {
			least = n
		}
	}
	for _, dir := range l.dirs("") {
		note(l.readInt(filepath.Join(dir, "memory.max"))) // "max" is no number
	}
	for _, dir := range l.dirs("memory") {
		note(l.readInt(filepath.Join(dir, "memory.limit_in_bytes")))
	}
	return least
}
