// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
	"github.com/volley-batch/volley/worker/proctree"
)

const (
	// Interval is the time between two calls of Inspector.Inspect.
	Interval = 2 * time.Second
	// loadingRate is the growth of memory and I/O, in bytes per second, from which a task counts as loading.
	loadingRate = 256 << 10
	// maxMapsRead bounds the processes whose mapped files are read in one inspection.
	maxMapsRead = 32
)

// Task is a task of a watched job.
type Task struct {
	Job *Job
	Key gpu.Key
	// PID is that of its first process; 0: not known.
	PID      int
	Activity gpu.Activity
	Imports  ImportLog
	// IsUnmeasured says that it holds GPUs for CUDA, but is too young for a measurement, or that they are only counted.
	IsUnmeasured bool
	// OthersCompute says that programs which are no tasks keep one of its GPUs busy.
	OthersCompute bool
}

// ImportLog gives the folder of each GPU library that a task's Python imports, once.
type ImportLog interface {
	NewGPULibraries() []string
}

// Inspector looks at running tasks.
type Inspector struct {
	table    proctree.Table
	suspects map[int]*suspect // by Task.PID
}

// suspect is what earlier inspections have seen of a task's processes.
type suspect struct {
	firstSeen, lastSeen, lastLoading time.Time
	// nextMaps is when their mapped files are read again. Programs load libraries early, so the pauses grow.
	nextMaps time.Time
	// loaded is the peak of readLoadedBytes, summed over the processes.
	loaded uint64
}

// NewInspector takes the folder of procfs.
func NewInspector(proc string) *Inspector { return &Inspector{table: proctree.Table{Dir: proc}} }

// Inspect returns the warnings about all running tasks, each text once for a job.
func (in *Inspector) Inspect(tasks []Task, now time.Time) (warnings []*volleyv1.TaskWarning) {
	in.examineProcesses(in.chooseSuspects(tasks, now), now)
	for _, t := range tasks {
		var sinceSeen, sinceLoading time.Duration
		if s := in.suspects[t.PID]; s != nil {
			sinceSeen = now.Sub(s.firstSeen)
			sinceLoading = now.Sub(s.lastLoading)
		}
		w := t.Job.warningOf(t, sinceSeen, sinceLoading)
		isSame := func(other *volleyv1.TaskWarning) bool {
			return other.GetJob() == w.GetJob() && other.GetText() == w.GetText()
		}
		if w != nil && !slices.ContainsFunc(warnings, isSame) {
			warnings = append(warnings, w)
		}
	}
	return warnings
}

// chooseSuspects renews in.suspects, and returns the tasks whose processes are to be examined now.
func (in *Inspector) chooseSuspects(tasks []Task, now time.Time) (due []Task) {
	earlier := in.suspects
	in.suspects = map[int]*suspect{}
	for _, t := range tasks {
		if !t.Job.isSuspect(t) {
			continue
		}
		t.Job.addImports(t)
		if t.PID == 0 {
			continue
		}
		s := earlier[t.PID]
		if s == nil {
			s = &suspect{firstSeen: now, lastSeen: now, lastLoading: now}
		}
		in.suspects[t.PID] = s
		mayBeLoading := t.Activity.Held > 0 && t.Activity.Age < longestLoading
		if mayBeLoading || !now.Before(s.nextMaps) {
			due = append(due, t)
		}
	}
	return due
}

func (in *Inspector) examineProcesses(tasks []Task, now time.Time) {
	if len(tasks) == 0 {
		return
	}
	var roots []int
	for _, t := range tasks {
		roots = append(roots, t.PID)
	}
	loaded := make([]uint64, len(tasks))
	mapsRead := 0
	for i, p := range in.table.Scan(roots) {
		loaded[i] += readLoadedBytes(in.table.Dir, p)
		if mapsRead < maxMapsRead && !now.Before(in.suspects[roots[i]].nextMaps) {
			mapsRead++
			for _, lib := range readMappedLibraries(in.table.Dir, p.PID) {
				tasks[i].Job.addLibrary(lib)
			}
		}
	}
	for i, pid := range roots {
		in.suspects[pid].noteExamination(loaded[i], now)
	}
}

func (s *suspect) noteExamination(loaded uint64, now time.Time) {
	if loaded > s.loaded+uint64(loadingRate*now.Sub(s.lastSeen).Seconds()) {
		s.lastLoading = now
	}
	s.loaded = max(s.loaded, loaded)
	s.lastSeen = now
	if !now.Before(s.nextMaps) {
		s.nextMaps = now.Add(now.Sub(s.firstSeen) / 4)
	}
}
