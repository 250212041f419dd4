// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestCgroupLimits(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name        string
		files       map[string]string
		cpu, memory int64
	}{
		{"none", map[string]string{"/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/cpu.max": "max 100000\n"}, 0, 0},
		{"v2", map[string]string{
			"/proc/self/cgroup":             "0::/a/b\n",
			"/sys/fs/cgroup/a/cpu.max":      "150000 100000\n",
			"/sys/fs/cgroup/a/b/cpu.max":    "400000 100000\n",
			"/sys/fs/cgroup/a/b/memory.max": "max\n",
			"/sys/fs/cgroup/a/memory.max":   "2147483648\n",
		}, 1500, 2 << 30},
		{"v2 in a container", map[string]string{
			"/proc/self/cgroup":         "0::/docker/outside\n",
			"/sys/fs/cgroup/cpu.max":    "50000 100000\n",
			"/sys/fs/cgroup/memory.max": "1048576\n",
		}, 500, 1 << 20},
		{"v1", map[string]string{
			"/proc/self/cgroup":                             "5:memory:/x\n4:cpu,cpuacct:/y\n",
			"/sys/fs/cgroup/cpu/y/cpu.cfs_quota_us":         "300000\n",
			"/sys/fs/cgroup/cpu/y/cpu.cfs_period_us":        "100000\n",
			"/sys/fs/cgroup/cpu/cpu.cfs_quota_us":           "-1\n",
			"/sys/fs/cgroup/memory/x/memory.limit_in_bytes": "4096\n",
			"/sys/fs/cgroup/memory/memory.limit_in_bytes":   "9223372036854771712\n",
		}, 3000, 4096},
		{"nonsense", map[string]string{"/proc/self/cgroup": "x\n:::\n0::/a\n", "/sys/fs/cgroup/a/cpu.max": "1 0\n", "/sys/fs/cgroup/cpu.max": "a b c\n"}, 0, 0},
	} {
		l := cgroupLimits{read: func(path string) string { return tc.files[path] }}
		if got := l.cpuMilli(); got != tc.cpu {
			t.Errorf("%s: %d CPU milli, want %d", tc.name, got, tc.cpu)
		}
		if got := l.memoryBytes(); got != tc.memory {
			t.Errorf("%s: %d bytes, want %d", tc.name, got, tc.memory)
		}
	}
}

func TestDetectCapacity(t *testing.T) {
	t.Parallel()
	got := detectCapacity(nil)
	if got.cpu < 1 || got.memory < 1<<20 || got.gpu != 0 {
		t.Errorf("detected %+v", got)
	}
	if got := detectCapacity(&volleyv1.Resources{CpuMilli: 5, MemoryBytes: 6, Gpu: 7}); got != (resources{5, 6, 7000}) {
		t.Errorf("given capacity became %+v", got)
	}
}

func TestSlurmMemory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		job, node, perCPU, cpus string
		want                    int64
	}{
		{"7", "2000", "", "4", 2000 << 20},
		{"7", "", "512", "4", 2 << 30},
		{"7", "0", "", "4", 0}, // --mem=0 is all
		{"7", "-1", "much", "4", 0},
		{"7", "99999999999999999", "", "", 0},
		{"", "2000", "", "", 0},
	} {
		env := map[string]string{"SLURM_JOB_ID": c.job, "SLURM_MEM_PER_NODE": c.node, "SLURM_MEM_PER_CPU": c.perCPU, "SLURM_CPUS_ON_NODE": c.cpus}
		if got := slurmMemory(func(name string) string { return env[name] }); got != c.want {
			t.Errorf("%v: %d bytes, want %d", env, got, c.want)
		}
	}
}

func TestAllocatedCPUs(t *testing.T) {
	t.Parallel()
	for want, env := range []map[string]string{
		{"NCPUS": "8", "SLURM_CPUS_ON_NODE": "8"},
		{"SLURM_JOB_ID": "7", "SLURM_CPUS_ON_NODE": "1", "NCPUS": "8"},
		{"PBS_JOBID": "7.head", "NCPUS": "2"},
		{"PBS_JOBID": "7.head", "PBS_NUM_PPN": "3"},
	} {
		if got := allocatedCPUs(func(name string) string { return env[name] }); got != int64(want) {
			t.Errorf("%v: %d CPUs, want %d", env, got, want)
		}
	}
}
