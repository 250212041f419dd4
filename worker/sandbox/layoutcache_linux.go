// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

const (
	// maxIdleLayouts is how many layouts are kept for a slot that alternates between jobs.
	maxIdleLayouts = 4
	// layoutLifetime is how long an unused layout is kept. Until then a deleted image keeps its space.
	layoutLifetime = 10 * time.Second
	// maxRemovals is how many layouts may be in removal before the next task waits.
	maxRemovals = 8
)

// errThreadLost says that a thread has stayed in an image or a view.
var errThreadLost = errors.New("the worker's thread cannot leave the task's files, which only a restart of the worker mends")

// layoutCache starts the processes of one enclosure in images, and owns their layouts. The process must be
// allowed to mount. It is safe for concurrent use.
type layoutCache struct {
	site imageSite
	log  *slog.Logger
	// node is the mount namespace that threads return to, and cwd their working directory there; nil: "/".
	node, cwd *os.File
	removals  chan struct{} // a semaphore
	removing  sync.WaitGroup

	mu       sync.Mutex
	lifetime time.Duration
	idle     []*imageLayout       // the longest unused first
	running  map[int]*imageLayout // by pid
	expiry   *time.Timer          // nil: none is idle
	ranks    *rankFiles           // nil until the first rank
	idMap    *os.File             // nil: none is needed, or possible
}

func newLayoutCache(site imageSite, log *slog.Logger) (_ *layoutCache, err error) {
	c := &layoutCache{site: site, log: log, lifetime: layoutLifetime, removals: make(chan struct{}, maxRemovals), running: make(map[int]*imageLayout)}
	if c.node, err = os.Open("/proc/thread-self/ns/mnt"); err != nil {
		return nil, err
	}
	if !site.guarded && !site.inHelper {
		if err := sameRoot(c.node); err != nil {
			return nil, errors.Join(err, c.node.Close())
		}
		c.cwd, _ = os.OpenFile(".", unix.O_PATH, 0) // without it relative paths fail, as they would have
	}
	if site.guarded && !site.noIDMaps {
		if c.idMap, err = newIDMap(identity{uid: uint32(os.Geteuid()), gid: uint32(os.Getegid())}, site.id); err != nil {
			log.Debug("tasks cannot change the files of images: no user namespace for an id-mapped mount", "error", err)
		}
	}
	c.removing.Go(c.site.removeAbandoned)
	return c, nil
}

// start forks on the calling thread, which must be locked to its goroutine for good.
func (c *layoutCache) start(plan *imagePlan, paths *taskPaths, p *runner.Program) (int, error) {
	l, err := c.acquire(plan, paths, p.Beside)
	if err != nil {
		return 0, err
	}
	pid, err := c.forkIn(l, p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.release(l)
		return 0, err
	}
	c.running[pid] = l
	if p.Beside == 0 {
		l.taskPID = pid
	}
	return pid, nil
}

func (c *layoutCache) forkIn(l *imageLayout, p *runner.Program) (int, error) {
	if !c.site.guarded { // otherwise pinThread has done it
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return 0, os.NewSyscallError("unshare", err)
		}
	}
	if err := enterMountNamespace(l.ns); err != nil {
		return 0, err
	}
	pid, err := p.Start(&l.look)
	if lost := enterMountNamespace(c.node); lost != nil {
		if err == nil {
			_ = unix.Kill(-pid, unix.SIGKILL)
			_ = runner.Reap(pid, new(syscall.WaitStatus), nil)
		}
		return 0, fmt.Errorf("%w: %w", errThreadLost, lost)
	}
	if c.cwd != nil {
		_ = unix.Fchdir(int(c.cwd.Fd()))
	}
	return pid, err
}

// tryBuild builds a layout, and starts nothing in it.
func (c *layoutCache) tryBuild(plan *imagePlan) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, err := c.build(plan, &taskPaths{})
	if err == nil {
		c.discard(l)
	}
	return err
}

// reap is runner.Starter.Reap for a process of start.
func (c *layoutCache) reap(pid int, ws *syscall.WaitStatus, ru *syscall.Rusage) (remark string, err error) {
	c.mu.Lock()
	l := c.running[pid]
	isTask := l != nil && l.taskPID == pid
	delete(c.running, pid) // before the pid is free for another process
	c.mu.Unlock()
	err = runner.Reap(pid, ws, ru)
	if l == nil {
		return "", err
	}
	if isTask && err == nil && ws.ExitStatus() == 0 && l.isWritten() {
		remark = discardedFilesRemark(l.upper, l.startDir)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.release(l)
	return remark, err
}

// lendLast returns the layout that was used last, if another process can run tasks in it as it is; else nil.
// It does not expire until takeBack.
func (c *layoutCache) lendLast() *imageLayout {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := len(c.idle) - 1
	if last < 0 || len(c.idle[last].scratches) > maxLentScratches || !c.idle[last].isAsNew() {
		return nil
	}
	l := c.idle[last]
	c.idle = slices.Delete(c.idle, last, last+1)
	l.processes++
	return l
}

// takeBack ends what lendLast has begun.
func (c *layoutCache) takeBack(l *imageLayout) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.release(l)
}

// acquire returns the layout of the process beside, or with 0 one that is as new. release must follow.
func (c *layoutCache) acquire(plan *imagePlan, paths *taskPaths, beside int) (l *imageLayout, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if beside != 0 {
		if l = c.running[beside]; l == nil {
			return nil, runner.ErrEnded
		}
	} else if l = c.takeIdle(plan.Container.Key, paths); l == nil {
		if l, err = c.build(plan, paths); err != nil {
			return nil, err
		}
	}
	l.processes++
	return l, nil
}

// takeIdle returns nil if no layout can be used again. Called under mu.
func (c *layoutCache) takeIdle(key string, paths *taskPaths) *imageLayout {
	i := slices.IndexFunc(c.idle, func(l *imageLayout) bool { return l.key == key && l.paths.equal(paths) })
	if i < 0 {
		return nil
	}
	l := c.idle[i]
	c.idle = slices.Delete(c.idle, i, i+1)
	if !l.reset() {
		c.discard(l)
		return nil
	}
	return l
}

// build is called under mu.
func (c *layoutCache) build(plan *imagePlan, paths *taskPaths) (_ *imageLayout, err error) {
	if c.site.ForRanks && c.ranks == nil {
		if c.ranks, err = newRankFiles(&c.site, plan.Container.SharedMemoryBytes); err != nil {
			return nil, err
		}
	}
	l := &imageLayout{key: plan.Container.Key, paths: *paths, startDir: plan.Container.Directory}
	l.paths.Shown = slices.Clone(paths.Shown)
	if l.dir, err = c.site.makeDir(); err != nil {
		return nil, err
	}
	b := &imageBuilder{site: &c.site, plan: plan, layout: l, ranks: c.ranks, idMap: c.idMap}
	if err = onThread(b.build); err == nil {
		return l, nil
	}
	c.discard(l)
	if errors.Is(err, errIDMapRefused) {
		_ = c.idMap.Close() // a namespace holds no data
		c.idMap = nil
		return c.build(plan, paths)
	}
	return nil, err
}

// release is called under mu.
func (c *layoutCache) release(l *imageLayout) {
	if l.processes--; l.processes > 0 {
		return
	}
	l.idleSince = time.Now()
	if c.idle = append(c.idle, l); len(c.idle) > maxIdleLayouts {
		c.discardOldest()
	}
	if c.expiry == nil {
		c.expiry = time.AfterFunc(c.lifetime, c.expire)
	}
}

// expire removes the layouts that have not been used for their lifetime.
func (c *layoutCache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.idle) > 0 && time.Since(c.idle[0].idleSince) >= c.lifetime {
		c.discardOldest()
	}
	if c.expiry = nil; len(c.idle) > 0 {
		c.expiry = time.AfterFunc(c.lifetime-time.Since(c.idle[0].idleSince), c.expire)
	}
}

// discardOldest is called under mu.
func (c *layoutCache) discardOldest() {
	c.discard(c.idle[0])
	c.idle = slices.Delete(c.idle, 0, 1)
}

// discard removes a layout in the background.
func (c *layoutCache) discard(l *imageLayout) {
	c.removals <- struct{}{}
	c.removing.Go(func() {
		defer func() { <-c.removals }()
		if err := l.remove(); err != nil {
			c.log.Warn("cannot remove what a task has written in its image", "error", err)
		}
	})
}

// killRunning kills and reaps the processes that were started and not reaped, with their groups.
func (c *layoutCache) killRunning() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for pid, l := range c.running {
		_ = unix.Kill(-pid, unix.SIGKILL)
		_ = unix.Kill(pid, unix.SIGKILL)
		_ = runner.Reap(pid, new(syscall.WaitStatus), nil)
		delete(c.running, pid)
		c.release(l)
	}
}

// close blocks until all layouts are removed. No process may run.
func (c *layoutCache) close() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expiry != nil {
		c.expiry.Stop()
	}
	for len(c.idle) > 0 {
		c.discardOldest()
	}
	c.removing.Wait()
	if c.ranks != nil {
		err = c.ranks.remove()
	}
	for _, f := range []*os.File{c.node, c.cwd, c.idMap} {
		if f != nil {
			_ = f.Close() // none holds data
		}
	}
	return err
}
