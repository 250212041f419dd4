// SPDX-License-Identifier: Apache-2.0

package taskdisk

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	"github.com/volley-batch/volley/worker/diskspace"
	"github.com/volley-batch/volley/worker/proctree"
)

const (
	// The pause between two looks is the time in which a fast writer could use what is free, within bounds.
	shortestPause        = 10 * time.Millisecond
	longestPause         = time.Second
	bytesPerMillisecond  = 4 << 20
	inodesPerMillisecond = 200
	// restFactor times as long as a count has taken passes before the next regular one.
	restFactor = 20
	// blameLasts is how long after a shortage a failure is put down to it. A program may take a while to exit.
	blameLasts = time.Minute
)

// Config configures a Guard.
type Config struct {
	// Dir is on the disk that tasks work on.
	Dir string
	// MinBytes is as in diskspace.Config.
	MinBytes int64
	// Stat measures a disk. Default: diskspace.Stat.
	Stat func(dir string) (diskspace.Free, error)
	// OnShortage is called when the disk is found short of space, before End returns any blame for that.
	OnShortage func()
	// OnNews is called when Jobs.TakeNews has some, likewise before End returns. It may be nil.
	OnNews func()
	// LogBytes returns the size of each job's logs. It may be nil.
	LogBytes func() map[uint64]int64
}

// Guard watches the processes of one worker.
type Guard struct {
	Jobs Jobs

	cfg Config
	// begun wakes Run, so that the first process after a pause is watched from its start.
	begun chan struct{}

	looking sync.Mutex // taken before mu
	// blamedAt is what was free when files were last counted in the present shortage; nil: there is none.
	blamedAt *diskspace.Free

	mu      sync.Mutex
	running map[*Process]bool
	free    diskspace.Free // at the last look
	isIdle  bool           // Run waits for begun
}

// New returns a guard that has not looked at the disk yet.
func New(cfg Config) *Guard {
	if cfg.Stat == nil {
		cfg.Stat = diskspace.Stat
	}
	g := &Guard{cfg: cfg, begun: make(chan struct{}, 1), running: map[*Process]bool{}}
	g.Jobs.cfg = &g.cfg
	return g
}

// Wake has an idle guard look at the disk now. It does not block.
func (g *Guard) Wake() {
	select {
	case g.begun <- struct{}{}:
	default:
	}
}

// Run looks at the disk until ctx ends.
func (g *Guard) Run(ctx context.Context) {
	for ctx.Err() == nil {
		pause := pauseAt(g.Look())
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		g.mu.Lock()
		isIdle := len(g.running) == 0
		g.isIdle = isIdle
		g.mu.Unlock()
		if isIdle {
			select {
			case <-g.begun:
			case <-time.After(longestPause - pause):
			case <-ctx.Done():
			}
		}
	}
}

func pauseAt(free diskspace.Free) time.Duration {
	ms := min(free.Bytes/bytesPerMillisecond, longestPause.Milliseconds())
	if free.Inodes >= 0 {
		ms = min(ms, free.Inodes/inodesPerMillisecond)
	}
	return max(time.Duration(ms)*time.Millisecond, shortestPause)
}

// Begin watches a process that has just started.
func (g *Guard) Begin(p *Process) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.began = time.Now()
	p.mostFree = g.free
	g.running[p] = true
	if g.isIdle {
		g.Wake()
	}
}

// End is called when a process has ended, before its files are removed. For one that has not failed it returns Nobody.
func (g *Guard) End(p *Process, hasFailed bool) (blame Blame) {
	if hasFailed || g.Jobs.mayHaveHalved(p.Job, time.Now()) { // the coordinator must know before it grants the next task
		g.looking.Lock()
		defer g.looking.Unlock()
		p.hasEnded = true
		g.checkShortage()
	}
	if hasFailed {
		blame = p.blame
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.running, p)
	return blame
}

// DebtOf returns what a process that has ended must give back: nothing, unless its own files have filled the disk.
func (g *Guard) DebtOf(p *Process) Debt {
	g.looking.Lock()
	defer g.looking.Unlock()
	if p.blame != Itself {
		return Debt{}
	}
	free, err := g.cfg.Stat(g.cfg.Dir)
	if err != nil {
		return Debt{}
	}
	return debtAt(free, p.mostFree, g.cfg.MinBytes)
}

// WasShort reports whether the disk was short of space at the last look.
func (g *Guard) WasShort() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.isShort(g.free)
}

func (g *Guard) isShort(free diskspace.Free) bool {
	lacksInodes := free.Inodes >= 0 && free.Inodes < diskspace.MinInodes
	return g.cfg.MinBytes >= 0 && (free.Bytes < g.cfg.MinBytes || lacksInodes)
}

// Look checks the free space and the limits that are due, and returns what is free.
func (g *Guard) Look() diskspace.Free {
	g.looking.Lock()
	defer g.looking.Unlock()
	free, list := g.checkShortage()
	began := time.Now()
	list = slices.DeleteFunc(list, func(p *Process) bool { return !p.isLimitDue(free, began) })
	for i, used := range g.countFiles(list) {
		p := list[i]
		p.recountAt = began.Add(max(longestPause, restFactor*time.Since(began)))
		p.recountBelow = free.Bytes - max(p.LimitBytes-used.bytes, 0)
		if used.bytes > p.LimitBytes {
			g.killForLimit(p, used.bytes)
		}
	}
	return free
}

func (g *Guard) killForLimit(p *Process, bytes int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running[p] {
		p.Kill(fmt.Sprintf("%s: it has written %s, and resources.disk is %s", why.DiskLimit, render.Bytes(bytes), render.Bytes(p.LimitBytes)))
	}
}

// checkShortage lays blame when a shortage begins, and whenever what is left has halved. It returns the running processes.
func (g *Guard) checkShortage() (diskspace.Free, []*Process) {
	free, err := g.cfg.Stat(g.cfg.Dir)
	g.mu.Lock()
	if err != nil { // limits hold all the same
		free = diskspace.Free{Bytes: max(g.free.Bytes, g.cfg.MinBytes), Inodes: -1}
	}
	g.free = free
	list := slices.Collect(maps.Keys(g.running))
	g.mu.Unlock()
	for _, p := range list {
		p.noteFree(free, g.isShort(free), time.Now())
	}
	switch {
	case !g.isShort(free):
		g.blamedAt = nil
	case g.blamedAt == nil, hasHalved(*g.blamedAt, free), slices.ContainsFunc(list, func(p *Process) bool { return p.blame == Nobody }):
		g.blamedAt = &free
		g.layBlame(list, free)
		g.cfg.OnShortage()
	}
	g.Jobs.look(free, g.isShort(free), list)
	return free, list
}

func hasHalved(was, is diskspace.Free) bool {
	return is.Bytes < was.Bytes/2 || (is.Inodes >= 0 && is.Inodes < was.Inodes/2)
}

func (g *Guard) layBlame(list []*Process, free diskspace.Free) {
	all := make([]evidence, len(list))
	ofJob := map[uint64]int64{}
	tasksOfJob := map[uint64]int64{}
	for i, used := range g.countFiles(list) {
		p := list[i]
		// Whoever takes less than half of the worker's reserve is never the filler.
		all[i] = evidence{lost: max(p.mostFree.Bytes-free.Bytes, g.cfg.MinBytes), own: used.bytes, written: used.written}
		if free.Bytes >= g.cfg.MinBytes {
			all[i] = evidence{lost: max(p.mostFree.Inodes-free.Inodes, diskspace.MinInodes), own: used.inodes}
		}
		ofJob[p.Job] += all[i].own
		tasksOfJob[p.Job]++
	}
	for i, p := range list {
		all[i].ofJob = ofJob[p.Job]
		all[i].tasksOfJob = tasksOfJob[p.Job]
		all[i].isRank = p.IsRank
		all[i].sharesDir = p.Dir == ""
	}
	isAnyTaskFiller := slices.ContainsFunc(all, evidence.isFiller)
	for i, p := range list {
		p.blame = max(p.blame, all[i].decideBlame(isAnyTaskFiller))
	}
}

func (g *Guard) countFiles(list []*Process) []usage {
	used := make([]usage, len(list))
	var pids, positions []int
	for i, p := range list {
		used[i] = p.countNamedFiles() // first, since they may be about to vanish
		if pid := p.PID(); pid > 0 {
			pids = append(pids, pid)
			positions = append(positions, i)
		}
	}
	if len(pids) == 0 {
		return used
	}
	table := proctree.Table{Dir: "/proc"}
	for n, member := range table.Scan(pids) {
		used[positions[n]].addProcess(member.PID, g.cfg.Dir)
	}
	return used
}
