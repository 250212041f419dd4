// SPDX-License-Identifier: Apache-2.0

package taskdisk

import (
	"cmp"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
)

const (
	// rememberedJobs is how many of the latest jobs are known at least.
	rememberedJobs = 1024
	// A count of the jobs' files ends after longestCount, and is repeated after recountEvery while the disk stays low.
	longestCount = 5 * time.Second
	recountEvery = 10 * time.Second
)

// jobUse is about all tasks of a job on this worker.
type jobUse struct {
	tasks    uint64
	mostFree diskspace.Free // while they ran
}

// holding is the evidence about one job. Its amounts are all bytes or all inodes, whichever the disk lacks.
type holding struct {
	own, largest int64 // in its files, and in those of the job that has most
	lost         int64 // by how much the free amount has fallen since its tasks began
	reserve      int64
}

// isFiller needs only a third of the loss, since two jobs may fill a disk together.
func (h holding) isFiller() bool {
	isNotable := 2*min(h.own, h.lost) >= h.reserve
	isAmongLargest := 2*h.own >= h.largest
	return isNotable && isAmongLargest && 3*h.own >= h.lost
}

// count is one of all jobs' files.
type count struct {
	at       time.Time
	took     time.Duration
	free     diskspace.Free
	wasShort bool
}

// Jobs finds the jobs that have filled the disk or half of its room, with the files of their ended tasks too, and
// tells the coordinator of them and of the room that is left.
type Jobs struct {
	cfg *Config

	last count // guarded by Guard.looking

	mu sync.Mutex
	// recent becomes older when it is full.
	recent, older map[uint64]*jobUse
	free          diskspace.Free
	freeAt        time.Time
	room          *volleyv1.DiskRoom // replaced, never written to; nil before the first look
	fullSince     time.Time          // zero: it is not full
}

// NoteTasks counts tasks of a job that begin.
func (js *Jobs) NoteTasks(job, count uint64) {
	js.mu.Lock()
	defer js.mu.Unlock()
	js.useOf(job).tasks += count
}

// useOf is called under mu, for a job that runs.
func (js *Jobs) useOf(job uint64) *jobUse {
	use := js.recent[job]
	if use == nil {
		use = cmp.Or(js.older[job], &jobUse{})
		if js.recent == nil || len(js.recent) >= rememberedJobs {
			js.older = js.recent
			js.recent = map[uint64]*jobUse{}
		}
		js.recent[job] = use
	}
	use.mostFree = diskspace.Free{Bytes: max(use.mostFree.Bytes, js.free.Bytes), Inodes: max(use.mostFree.Inodes, js.free.Inodes)}
	return use
}

// mayHaveHalved reports whether a fast writer could have taken half of the room by now, for a job that is no filler yet.
func (js *Jobs) mayHaveHalved(job uint64, now time.Time) bool {
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.room == nil || slices.ContainsFunc(js.room.GetFillers(), func(f *volleyv1.DiskFiller) bool { return f.GetJob() == job }) {
		return false
	}
	ms := now.Sub(js.freeAt).Milliseconds()
	room := js.roomAt(js.free)
	before := js.roomAt(js.useOf(job).mostFree)
	return room.GetBytes()-ms*bytesPerMillisecond < before.GetBytes()/2 || room.GetInodes()-ms*inodesPerMillisecond < before.GetInodes()/2
}

// TakeNews returns what a session has to be told, or nil. seen is the session's, and begins as nil. News is urgent if
// it is about fillers, or the room has doubled.
func (js *Jobs) TakeNews(seen **volleyv1.DiskRoom) (news *volleyv1.DiskRoom, isUrgent bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.room == *seen {
		return nil, false
	}
	hasDoubled := *seen != nil && js.room.GetBytes()/2 > (*seen).GetBytes()
	isUrgent = hasDoubled || len(js.room.GetFillers())+len((*seen).GetFillers()) > 0
	*seen = js.room
	news = proto.CloneOf(js.room)
	for _, f := range news.GetFillers() {
		if !js.fullSince.IsZero() {
			f.FullForMs = time.Since(js.fullSince).Milliseconds()
		}
	}
	return news, isUrgent
}

// look takes a reading of the disk, and counts files if that is due.
func (js *Jobs) look(free diskspace.Free, isShort bool, running []*Process) {
	before := js.room // only written under Guard.looking
	if js.noteFree(free, isShort, running) {
		js.findFillers(free, isShort, running)
	} else {
		js.last.wasShort = false
	}
	if js.room != before && js.cfg.OnNews != nil {
		js.cfg.OnNews()
	}
}

// noteFree reports whether fillers are to be looked for: the disk is full, or half of
// its room has gone during a job that runs or was a filler.
func (js *Jobs) noteFree(free diskspace.Free, isShort bool, running []*Process) (isLow bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	js.free = free
	js.freeAt = time.Now()
	next := js.roomAt(free)
	hasHalved := func(job uint64) bool {
		before := js.roomAt(js.useOf(job).mostFree)
		return next.GetBytes() < before.GetBytes()/2 || next.GetInodes() < before.GetInodes()/2
	}
	isLow = isShort
	for _, p := range running {
		isLow = hasHalved(p.Job) || isLow
	}
	for _, f := range js.room.GetFillers() {
		isLow = hasHalved(f.GetJob()) || isLow
	}
	if isLow {
		next.Fillers = js.room.GetFillers()
	}
	if !js.isNearlyShort(free) {
		js.fullSince = time.Time{}
	} else if js.fullSince.IsZero() && isShort {
		js.fullSince = time.Now()
	}
	hasChanged := differsNotably(next.GetBytes(), js.room.GetBytes()) || differsNotably(next.GetInodes(), js.room.GetInodes())
	if js.room == nil || hasChanged || len(next.GetFillers()) != len(js.room.GetFillers()) {
		js.room = next
	}
	return isLow
}

// isNearlyShort reports whether a worker that has stopped starting tasks would not start again yet.
func (js *Jobs) isNearlyShort(free diskspace.Free) bool {
	room := js.roomAt(free)
	return room.GetBytes() < js.cfg.MinBytes/4 || room.GetInodes() < diskspace.MinInodes/4
}

func (js *Jobs) roomAt(free diskspace.Free) *volleyv1.DiskRoom {
	room := &volleyv1.DiskRoom{Bytes: math.MaxInt64, Inodes: math.MaxInt64}
	if js.cfg.MinBytes >= 0 {
		room.Bytes = max(free.Bytes-js.cfg.MinBytes, 0)
	}
	if js.cfg.MinBytes >= 0 && free.Inodes >= 0 {
		room.Inodes = max(free.Inodes-diskspace.MinInodes, 0)
	}
	return room
}

func differsNotably(a, b int64) bool { return max(a, b)-min(a, b) > max(a, b)/32 }

// findFillers is called at each look at a low disk. On one that is not full, running tasks do not count: their files
// may be temporary.
func (js *Jobs) findFillers(free diskspace.Free, isShort bool, running []*Process) {
	began := time.Now()
	hasLeftMuch := func(p *Process) bool {
		return p.hasEnded && (differsNotably(p.mostFree.Bytes, free.Bytes) || differsNotably(p.mostFree.Inodes, free.Inodes))
	}
	isQuickAndUrgent := js.last.took < longestPause && slices.ContainsFunc(running, hasLeftMuch)
	if !isQuickAndUrgent && !js.isCountDue(free, isShort, began) {
		return
	}
	running = slices.DeleteFunc(slices.Clone(running), func(p *Process) bool { return isShort || p.hasEnded })
	used := js.countFiles(running, began.Add(longestCount))
	js.last = count{at: began, took: time.Since(began), free: free, wasShort: isShort}
	js.setFillers(free, used, running)
}

func (js *Jobs) isCountDue(free diskspace.Free, isShort bool, now time.Time) bool {
	age := now.Sub(js.last.at)
	isQuickAndUrgent := isShort && js.last.took < longestPause
	switch {
	case isShort && !js.last.wasShort:
		return true
	case age < restFactor*js.last.took && !isQuickAndUrgent:
		return false
	}
	return age >= recountEvery || differsNotably(free.Bytes, js.last.free.Bytes) || differsNotably(free.Inodes, js.last.free.Inodes)
}

// countFiles leaves out some processes, and files with several names, which are the worker's cached inputs.
func (js *Jobs) countFiles(without []*Process, deadline time.Time) map[uint64]*usage {
	skipped := map[string]bool{}
	for _, p := range without {
		skipped[p.Dir] = true
	}
	used := map[uint64]*usage{}
	of := func(job uint64) *usage {
		if used[job] == nil {
			used[job] = &usage{seen: map[uint64]bool{}, deadline: deadline, skipped: skipped}
		}
		return used[job]
	}
	entries, _ := os.ReadDir(js.cfg.Dir) // none: no task has run
	for _, e := range entries {
		name, _, _ := strings.Cut(e.Name(), ".") // its stable paths count too
		if job, err := strconv.ParseUint(name, 10, 64); err == nil && js.findUse(job).tasks > 0 {
			of(job).addTree(filepath.Join(js.cfg.Dir, e.Name()), isLinkedFile)
		}
	}
	if js.cfg.LogBytes != nil {
		for job, bytes := range js.cfg.LogBytes() {
			of(job).bytes += bytes
		}
	}
	return used
}

func isLinkedFile(_ string, info fs.FileInfo) bool {
	stat, _ := info.Sys().(*syscall.Stat_t)
	return info.Mode().IsRegular() && !isSoleNameOfFile(info, stat)
}

// findUse returns the zero value for a job that is not remembered.
func (js *Jobs) findUse(job uint64) jobUse {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, uses := range []map[uint64]*jobUse{js.recent, js.older} {
		if use := uses[job]; use != nil {
			return *use
		}
	}
	return jobUse{}
}

// setFillers is given the processes that used leaves out.
func (js *Jobs) setFillers(free diskspace.Free, used map[uint64]*usage, uncounted []*Process) {
	var most usage
	for _, u := range used {
		most.bytes = max(most.bytes, u.bytes)
		most.inodes = max(most.inodes, u.inodes)
	}
	var fillers []*volleyv1.DiskFiller
	for _, job := range slices.Sorted(maps.Keys(used)) {
		use := js.findUse(job)
		for _, p := range uncounted {
			if p.Job == job && use.tasks > 0 {
				use.tasks--
			}
		}
		if f := js.judge(free, use, used[job], &most); f != nil {
			f.Job = job
			fillers = append(fillers, f)
		}
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	if !slices.EqualFunc(fillers, js.room.GetFillers(), func(a, b *volleyv1.DiskFiller) bool { return proto.Equal(a, b) }) {
		js.room = &volleyv1.DiskRoom{Bytes: js.room.GetBytes(), Inodes: js.room.GetInodes(), Fillers: fillers}
	}
}

// judge returns nil for a job that is no filler. What it holds beyond the loss is left out: that is from tasks which were
// not counted, as before a restart.
func (js *Jobs) judge(free diskspace.Free, use jobUse, own, largest *usage) *volleyv1.DiskFiller {
	now := js.roomAt(free)
	before := js.roomAt(use.mostFree)
	bytes := holding{own: own.bytes, largest: largest.bytes, lost: use.mostFree.Bytes - free.Bytes, reserve: js.cfg.MinBytes}
	inodes := holding{own: own.inodes, largest: largest.inodes, lost: use.mostFree.Inodes - free.Inodes, reserve: diskspace.MinInodes}
	switch {
	case use.tasks == 0:
		return nil
	case now.GetBytes() <= before.GetBytes()/2 && bytes.isFiller():
		return &volleyv1.DiskFiller{Tasks: use.tasks, Bytes: min(bytes.own, bytes.lost)}
	case now.GetInodes() <= before.GetInodes()/2 && inodes.isFiller():
		return &volleyv1.DiskFiller{Tasks: use.tasks, Inodes: min(inodes.own, inodes.lost)}
	}
	return nil
}
