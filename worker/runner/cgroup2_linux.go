// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// cgroups2 makes tasks' cgroups in the unified hierarchy:
//
//	BASE                      this process's cgroup when it started
//	BASE/volley-agent-ID      this process, moved here if it must make room
//	BASE/volley-ID/N          one per task that runs, or slot that keeps its own
type cgroups2 struct {
	cgroupNames
	scopes             scopeLocks
	base, agent, scope string
	// controllers are enabled for the children of base and scope.
	controllers []string
	cpu         bool
	unhidden    unhiddenWarning
	// mustHide: hidesNodes has promised it.
	mustHide atomic.Bool
	// running has the *cgroup2 of all tasks as keys.
	running sync.Map

	// switching is held to turn the controllers off or on, and shared to use their files. It guards
	// the fields below, and cgroup2.earlierOOM.
	switching sync.RWMutex
	// moved are the processes that were moved from base to agent.
	moved []int
	// released: the controllers are off, or not all on again.
	released bool
}

func newCgroups2(files cgroupFiles, base, id string, log *slog.Logger, companions ...int) (_ *cgroups2, err error) {
	agentName := "volley-agent-" + id
	if filepath.Base(base) == agentName {
		// A worker that replaced itself by exec, or its next supervisor.
		base = filepath.Dir(base)
	}
	text, err := files.read(filepath.Join(base, "cgroup.controllers"))
	if err != nil {
		return nil, fmt.Errorf("cgroup2: %w", err)
	}
	have := strings.Fields(string(text))
	if !slices.Contains(have, "memory") {
		return nil, fmt.Errorf("cgroup2: %s has no memory controller", base)
	}
	g := &cgroups2{
		cgroupNames: cgroupNames{files: files}, controllers: []string{"memory"},
		base: base, agent: filepath.Join(base, agentName), scope: filepath.Join(base, scopeName(id)),
	}
	g.unhidden.log, g.cpu = log, slices.Contains(have, "cpu")
	if g.cpu {
		g.controllers = append(g.controllers, "cpu")
	} else {
		log.Warn("the cpu controller is not delegated to the worker; cpu limits are not enforced", "cgroup", base)
	}
	if err = g.enableForChildren(append(slices.Clone(companions), os.Getpid())); err == nil {
		err = g.scopes.makeScope(files, g.scope)
	}
	if err == nil {
		err = enableControllers(files, g.scope, g.controllers)
	}
	if err != nil {
		g.scopes.unlock()
		g.moveBack()
		return nil, fmt.Errorf("cgroup2: %w", err)
	}
	return g, nil
}

// enableForChildren gives the controllers to the children of base. The kernel refuses
// that while processes are in base itself (except at the root), so those of ours that are
// there step aside into a child. Others are not moved.
func (g *cgroups2) enableForChildren(ours []int) error {
	err := enableControllers(g.files, g.base, g.controllers)
	if !errors.Is(err, syscall.EBUSY) {
		return err
	}
	for _, pid := range listProcs(g.files, g.base) {
		if !slices.Contains(ours, pid) {
			continue
		}
		if err := g.files.mkdir(g.agent); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
		g.moved = append(g.moved, pid)
		if err := moveProcess(g.files, pid, g.agent); err != nil {
			return err
		}
	}
	if err := enableControllers(g.files, g.base, g.controllers); err != nil {
		return fmt.Errorf("other processes share the worker's cgroup; start it as a service, or by systemd-run, with Delegate=yes: %w", err)
	}
	return nil
}

// moveBack returns to base what was moved from there. While controllers are enabled below, base
// takes no process: then they stay where they are.
func (g *cgroups2) moveBack() {
	if len(g.moved) == 0 {
		return
	}
	// The id of a process that has ended may be another's by now.
	for _, pid := range listProcs(g.files, g.agent) {
		if slices.Contains(g.moved, pid) {
			_ = moveProcess(g.files, pid, g.base)
		}
	}
	_ = g.files.rmdir(g.agent)
	g.moved = nil
}

// moveProcess moves a process to the cgroup dir, unless it has ended.
func moveProcess(files cgroupFiles, pid int, dir string) error {
	if err := files.write(filepath.Join(dir, "cgroup.procs"), strconv.Itoa(pid)); !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

// disableControllers takes all controllers from the children of dir.
func disableControllers(files cgroupFiles, dir string) error {
	path := filepath.Join(dir, "cgroup.subtree_control")
	text, err := files.read(path)
	on := strings.Fields(string(text))
	if err != nil || len(on) == 0 {
		return err
	}
	return files.write(path, "-"+strings.Join(on, " -"))
}

func enableControllers(files cgroupFiles, dir string, want []string) error {
	path := filepath.Join(dir, "cgroup.subtree_control")
	text, err := files.read(path)
	if err != nil {
		return err
	}
	on := strings.Fields(string(text))
	var missing []string
	for _, c := range want {
		if !slices.Contains(on, c) {
			missing = append(missing, "+"+c)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return files.write(path, strings.Join(missing, " "))
}

func (g *cgroups2) kind() string { return "cgroup2" }

// hidesNodes tries it on an empty cgroup: it takes privileges that a delegated cgroup does not give.
func (g *cgroups2) hidesNodes() bool {
	dir := filepath.Join(g.scope, g.nextName())
	if g.files.mkdir(dir) != nil {
		return false
	}
	defer g.remove(dir)
	// Any node will do. Without one the program has unreachable instructions, and the kernel refuses it.
	g.mustHide.Store(hideNodes(dir, make([]deviceNode, 1)) == nil)
	return g.mustHide.Load()
}

func (g *cgroups2) create(l Limits) (cgroup, error) {
	g.switching.RLock()
	for g.released {
		g.switching.RUnlock()
		if err := g.reclaim(); err != nil {
			return nil, err
		}
		g.switching.RLock()
	}
	defer g.switching.RUnlock()
	c := &cgroup2{owner: g, dir: filepath.Join(g.scope, g.nextName()), limits: l}
	if err := g.files.mkdir(c.dir); err != nil {
		return nil, err
	}
	if err := c.writeLimits(); err != nil {
		g.remove(c.dir)
		return nil, err
	}
	if l.Hidden != "" {
		if err := hideNodes(c.dir, parseNodes(l.Hidden)); err != nil {
			if g.mustHide.Load() {
				g.remove(c.dir)
				return nil, fmt.Errorf("hide the GPUs of other tasks: %w", err)
			}
			g.unhidden.setCause(err)
		}
	}
	g.running.Store(c, nil)
	return c, nil
}

func (g *cgroups2) belowService() bool { return strings.HasSuffix(g.base, ".service") }

// release turns the controllers off, from the bottom up as the kernel demands (cgroup-v2.rst,
// "Top-down Constraint"). The tasks keep their cgroups and device filters, but the files of the
// controllers vanish with what they have counted.
func (g *cgroups2) release() error {
	g.switching.Lock()
	defer g.switching.Unlock()
	for c := range g.eachRunning {
		c.earlierOOM = max(c.earlierOOM, c.readOOM())
	}
	if err := disableControllers(g.files, g.scope); err != nil {
		return fmt.Errorf("cgroup2: %w", err)
	}
	g.released = true
	if err := disableControllers(g.files, g.base); err != nil {
		return fmt.Errorf("cgroup2: %w", err)
	}
	return nil
}

// reclaim turns the controllers on again after release.
func (g *cgroups2) reclaim() error {
	g.switching.Lock()
	defer g.switching.Unlock()
	if !g.released {
		return nil
	}
	// What is in base now, systemd has started for this service. It may fork while it is moved.
	var err error = syscall.EBUSY
	for try := 0; errors.Is(err, syscall.EBUSY) && try < 10; try++ {
		err = g.enableForChildren(listProcs(g.files, g.base))
	}
	if err == nil {
		err = enableControllers(g.files, g.scope, g.controllers)
	}
	if err != nil {
		return fmt.Errorf("cgroup2: %w", err)
	}
	g.released = false
	for c := range g.eachRunning {
		err = errors.Join(err, c.writeLimits())
	}
	return err
}

func (g *cgroups2) eachRunning(yield func(*cgroup2) bool) {
	g.running.Range(func(key, _ any) bool {
		c, ok := key.(*cgroup2)
		return !ok || yield(c)
	})
}

func (g *cgroups2) close() error {
	g.switching.Lock()
	defer g.switching.Unlock()
	defer g.scopes.unlock()
	err := g.closeDir(g.scope)
	if err == nil && len(g.moved) > 0 {
		// Best effort: another worker may have its scope here too.
		for _, c := range g.controllers {
			_ = g.files.write(filepath.Join(g.base, "cgroup.subtree_control"), "-"+c)
		}
		g.moveBack()
	}
	return err
}

type cgroup2 struct {
	owner  *cgroups2
	dir    string
	limits Limits
	// earlierOOM is what the kernel had counted when the controllers were last turned off.
	earlierOOM oomKill
}

func (c *cgroup2) writeLimits() error {
	files := c.owner.files
	if c.limits.MemoryBytes > 0 {
		if err := files.write(filepath.Join(c.dir, "memory.max"), strconv.FormatInt(c.limits.MemoryBytes, 10)); err != nil {
			return err
		}
		// Without this the task could exceed its limit by swapping. The file is absent without swap
		// accounting.
		_ = files.write(filepath.Join(c.dir, "memory.swap.max"), "0")
		// All or nothing: a task that lost one process to the limit would
		// often hang. Absent before Linux 4.19.
		_ = files.write(filepath.Join(c.dir, "memory.oom.group"), "1")
	}
	return c.writeCPULimit()
}

func (c *cgroup2) writeCPULimit() error {
	if c.limits.CPUMilli == 0 || !c.owner.cpu {
		return nil
	}
	quota, period := cpuQuota(c.limits.CPUMilli)
	return c.owner.files.write(filepath.Join(c.dir, "cpu.max"), fmt.Sprintf("%d %d", quota, period))
}

// refillCPUQuota writes the quota again, which refills it. While the controllers are off it refuses, so that create turns
// them on.
func (c *cgroup2) refillCPUQuota() bool {
	c.owner.switching.RLock()
	defer c.owner.switching.RUnlock()
	return !c.owner.released && c.writeCPULimit() == nil
}

func (c *cgroup2) isEmpty() bool {
	text, err := c.owner.files.read(filepath.Join(c.dir, "cgroup.events"))
	populated, ok := flatValue(text, "populated")
	return err == nil && ok && populated == 0 && !c.owner.files.mayHaveChildren(c.dir)
}

func (c *cgroup2) holdsOnly(pid int) bool {
	procs, err := c.owner.files.read(filepath.Join(c.dir, "cgroup.procs"))
	return err == nil && string(procs) == strconv.Itoa(pid)+"\n" && !c.owner.files.mayHaveChildren(c.dir)
}

func (c *cgroup2) start(s *Slot, spec *Spec) (int, error) {
	fd, err := unix.Open(c.dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, &os.PathError{Op: "open", Path: c.dir, Err: err}
	}
	defer unix.Close(fd) //nolint:errcheck // a path descriptor holds no data
	s.sys.UseCgroupFD, s.sys.CgroupFD = true, fd
	pid, err := s.fork(spec)
	s.sys.UseCgroupFD, s.sys.CgroupFD = false, 0
	return pid, err
}

func (c *cgroup2) kill() {
	if c.owner.files.write(filepath.Join(c.dir, "cgroup.kill"), "1") != nil {
		killProcs(c.owner.files, c.dir) // Linux before 5.14
	}
}

func (c *cgroup2) killAll() bool {
	backoff := clock.NewBackoff(50*time.Microsecond, 10*time.Millisecond)
	for deadline := time.Now().Add(time.Second); ; {
		text, err := c.owner.files.read(filepath.Join(c.dir, "cgroup.events"))
		if n, ok := flatValue(text, "populated"); err != nil || !ok || n == 0 {
			return err == nil
		}
		if time.Now().After(deadline) {
			return false
		}
		c.kill()
		time.Sleep(backoff.Next())
	}
}

func (c *cgroup2) memory() (oom oomKill, peak int64) {
	c.owner.switching.RLock()
	defer c.owner.switching.RUnlock()
	// Since Linux 5.19.
	if text, err := c.owner.files.read(filepath.Join(c.dir, "memory.peak")); err == nil {
		peak = parseNumber(text)
	}
	return max(c.earlierOOM, c.readOOM()), peak
}

// readOOM reads memory.events. There oom_kill counts the victims of any OOM killer, also the
// machine's, and oom how often an allocation was about to fail at this cgroup's own limit (Linux 6.1,
// cgroup-v2.rst). max would not do: page cache reaches the limit without harm.
func (c *cgroup2) readOOM() oomKill {
	text, err := c.owner.files.read(filepath.Join(c.dir, "memory.events"))
	if kills, _ := flatValue(text, "oom_kill"); err != nil || kills == 0 {
		return oomNone
	}
	if atLimit, _ := flatValue(text, "oom"); atLimit == 0 {
		return oomOutside
	}
	return oomOwnLimit
}

func (c *cgroup2) remove() {
	c.owner.switching.RLock()
	c.owner.running.Delete(c)
	c.owner.switching.RUnlock()
	c.owner.remove(c.dir)
}
