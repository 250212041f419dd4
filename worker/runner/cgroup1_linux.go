// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// cgroups1 makes tasks' cgroups in the memory, cpu and devices hierarchies of
// version 1: BASE/volley-ID/N in each that the task's limits need.
type cgroups1 struct {
	cgroupNames
	scopes               scopeLocks
	memory, cpu, devices hierarchy
	unhidden             unhiddenWarning
}

type hierarchy struct {
	// base is the worker's own cgroup, to which its threads come back.
	base  string
	scope string // empty: not usable
}

func newCgroups1(files cgroupFiles, dirs map[string]string, id string, log *slog.Logger) (*cgroups1, error) {
	g := &cgroups1{cgroupNames: cgroupNames{files: files}}
	var err error
	if g.memory, err = g.newHierarchy(dirs["memory"], id); err != nil {
		return nil, fmt.Errorf("cgroup1: memory: %w", err)
	}
	// Old kernels need this for limits to apply to nested cgroups. Elsewhere the file is absent or
	// fixed to 1.
	_ = files.write(filepath.Join(g.memory.scope, "memory.use_hierarchy"), "1")
	if dirs["cpu"] == g.memory.base {
		// Both controllers in one mount: one directory serves both.
		g.cpu = g.memory
	} else if g.cpu, err = g.newHierarchy(dirs["cpu"], id); err != nil {
		log.Warn("the cpu cgroup is not usable; cpu limits are not enforced", "reason", err)
	}
	switch g.unhidden.log = log; dirs["devices"] {
	case g.memory.base:
		g.devices = g.memory
	case g.cpu.base:
		g.devices = g.cpu
	default:
		// Most machines have no devices to hide, so the error is logged only when a task needs it.
		g.devices, g.unhidden.reason = g.newHierarchy(dirs["devices"], id)
	}
	return g, nil
}

func (g *cgroups1) newHierarchy(base, id string) (hierarchy, error) {
	if base == "" {
		return hierarchy{}, errors.New("not mounted")
	}
	scope := filepath.Join(base, scopeName(id))
	if err := g.scopes.makeScope(g.files, scope); err != nil {
		return hierarchy{}, err
	}
	return hierarchy{base: base, scope: scope}, nil
}

func (g *cgroups1) kind() string { return "cgroup1" }

func (g *cgroups1) hidesNodes() bool { return g.devices.scope != "" }

func (g *cgroups1) create(l Limits) (cgroup, error) {
	c := &cgroup1{owner: g}
	name := g.nextName()
	if l.MemoryBytes > 0 {
		c.memDir = filepath.Join(g.memory.scope, name)
		if err := c.makeDir(c.memDir, g.memory.base, [][2]string{
			{"memory.limit_in_bytes", strconv.FormatInt(l.MemoryBytes, 10)},
		}); err != nil {
			return nil, err
		}
		// Memory and swap together. Absent without swap accounting.
		_ = g.files.write(filepath.Join(c.memDir, "memory.memsw.limit_in_bytes"), strconv.FormatInt(l.MemoryBytes, 10))
	} else if l.Group {
		c.memDir = filepath.Join(g.memory.scope, name)
		if err := c.makeDir(c.memDir, g.memory.base, nil); err != nil {
			return nil, err
		}
	}
	if l.CPUMilli > 0 && g.cpu.scope != "" {
		quota, period := cpuQuota(l.CPUMilli)
		c.cpuDir, c.quota = filepath.Join(g.cpu.scope, name), strconv.FormatInt(quota, 10)
		if err := c.makeDir(c.cpuDir, g.cpu.base, [][2]string{
			{"cpu.cfs_period_us", strconv.FormatInt(period, 10)},
			{"cpu.cfs_quota_us", c.quota},
		}); err != nil {
			c.remove()
			return nil, err
		}
	}
	if l.Hidden == "" {
		return c, nil
	}
	if g.devices.scope == "" {
		g.unhidden.warn()
		return c, nil
	}
	var deny [][2]string
	for _, n := range parseNodes(l.Hidden) {
		deny = append(deny, [2]string{"devices.deny", fmt.Sprintf("c %d:%d rwm", n.major, n.minor)})
	}
	if err := c.makeDir(filepath.Join(g.devices.scope, name), g.devices.base, deny); err != nil {
		c.remove()
		return nil, err
	}
	return c, nil
}

func (g *cgroups1) close() error {
	defer g.scopes.unlock()
	err := g.closeDir(g.memory.scope)
	if g.cpu.scope != "" && g.cpu != g.memory {
		err = errors.Join(err, g.closeDir(g.cpu.scope))
	}
	if g.devices.scope != "" && g.devices != g.memory && g.devices != g.cpu {
		err = errors.Join(err, g.closeDir(g.devices.scope))
	}
	return err
}

type cgroup1 struct {
	owner  *cgroups1
	memDir string // empty: no memory limit
	// cpuDir is empty without a CPU limit; quota is that limit, in microseconds per period.
	cpuDir, quota string
	// dirs are the task's cgroups; bases are those to which the forking thread returns.
	dirs, bases []string
}

func (c *cgroup1) makeDir(dir, base string, values [][2]string) error {
	files := c.owner.files
	if !slices.Contains(c.dirs, dir) {
		if err := files.mkdir(dir); err != nil {
			return err
		}
		c.dirs, c.bases = append(c.dirs, dir), append(c.bases, base)
	}
	if err := writeAll(files, dir, values); err != nil {
		c.remove()
		return err
	}
	return nil
}

// start moves the forking thread into the cgroup and back, because a child starts in the cgroup of the
// thread that forks it. Writing "0" moves the calling thread.
func (c *cgroup1) start(s *Slot, spec *Spec) (pid int, err error) {
	files := c.owner.files
	moved, thread := 0, "0"
	if s.starter != nil {
		thread = strconv.Itoa(s.starter.HelperThread())
	}
	for _, dir := range c.dirs {
		if err = files.write(filepath.Join(dir, "tasks"), thread); err != nil {
			break
		}
		moved++
	}
	if err == nil {
		pid, err = s.fork(spec)
	}
	for _, base := range c.bases[:moved] {
		if berr := files.write(filepath.Join(base, "tasks"), thread); berr != nil {
			// The thread would count against the limits of this task and keep its cgroup from being
			// removed; the next start moves it away.
			s.r.log.Error("thread could not leave a task's cgroup", "cgroup", base, "err", berr)
		}
	}
	if err != nil && moved < len(c.dirs) {
		return 0, &StartError{Reason: "cgroup for the task's limits: " + err.Error(), Err: err}
	}
	return pid, err
}

func (c *cgroup1) kill() {
	if len(c.dirs) > 0 {
		killProcs(c.owner.files, c.dirs[0])
	}
}

func (c *cgroup1) killAll() bool {
	return len(c.dirs) == 0 || killTree(c.owner.files, c.dirs[0], time.Second)
}

func (c *cgroup1) isEmpty() bool {
	if len(c.dirs) == 0 {
		return true
	}
	procs, err := c.owner.files.read(filepath.Join(c.dirs[0], "cgroup.procs"))
	return err == nil && len(procs) == 0 && !slices.ContainsFunc(c.dirs, c.owner.files.mayHaveChildren)
}

func (c *cgroup1) holdsOnly(pid int) bool {
	if len(c.dirs) == 0 {
		return true
	}
	procs, err := c.owner.files.read(filepath.Join(c.dirs[0], "cgroup.procs"))
	return err == nil && string(procs) == strconv.Itoa(pid)+"\n" && !slices.ContainsFunc(c.dirs, c.owner.files.mayHaveChildren)
}

// refillCPUQuota writes the quota again, which refills it (Linux 6.1, tg_set_cfs_bandwidth).
func (c *cgroup1) refillCPUQuota() bool {
	return c.cpuDir == "" || c.owner.files.write(filepath.Join(c.cpuDir, "cpu.cfs_quota_us"), c.quota) == nil
}

// nearLimit is how many bytes below its limit the peak of a cgroup can be when a charge fails: a huge page.
const nearLimit = 2 << 20

func (c *cgroup1) memory() (oom oomKill, peak int64) {
	if c.memDir == "" {
		return oomNone, 0
	}
	peak = c.memoryNumber("memory.max_usage_in_bytes")
	text, err := c.owner.files.read(filepath.Join(c.memDir, "memory.oom_control"))
	if err != nil {
		return oomNone, peak
	}
	kills, known := flatValue(text, "oom_kill")
	if !known {
		// Linux before 4.13 does not count kills, only that the limit was
		// hit, which page cache does too.
		kills = c.memoryNumber("memory.failcnt")
	}
	// Kills by any OOM killer are counted, and version 1 does not tell whose it was. It was not
	// that of a limit which the task has never reached.
	switch {
	case kills == 0:
		return oomNone, peak
	case max(peak, c.memoryNumber("memory.memsw.max_usage_in_bytes")) < c.memoryNumber("memory.limit_in_bytes")-nearLimit:
		return oomOutside, peak
	default:
		return oomOwnLimit, peak
	}
}

// memoryNumber reads a file of the memory controller; 0: it is absent.
func (c *cgroup1) memoryNumber(name string) int64 {
	text, err := c.owner.files.read(filepath.Join(c.memDir, name))
	if err != nil {
		return 0
	}
	return parseNumber(text)
}

func (c *cgroup1) remove() {
	for _, dir := range c.dirs {
		c.owner.remove(dir)
	}
}
