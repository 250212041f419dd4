// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"bytes"
	"math"
	"path"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/sys/filewriters"
	"github.com/volley-batch/volley/internal/sys/statcache"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
)

// shardFiles collects what the processes of a mapTask write. The files belong to the task as a whole, since nothing tells
// which record each is for.
type shardFiles struct {
	files   []*volleyv1.OutputFile
	warning *volleyv1.Finding
	// since is warmFiles.searches when the task began on its warm program.
	since int
}

// takeFrom moves the list out of the result of a process, where it would count as a result for all records.
func (f *shardFiles) takeFrom(spec *volleyv1.JobSpec, r *Result) {
	hasOutputsOfShard := len(spec.GetOutputs().GetFiles()) > 0 && !sharding.HasRecordOutputs(spec)
	if !spec.GetKeepsWritten() || hasOutputsOfShard {
		return
	}
	files, result := filelist.Cut(r.Output)
	if len(files) > 0 {
		r.Output = append([]byte(nil), result...)
		f.add(files)
	}
}

// add takes the files of a later process.
func (f *shardFiles) add(files []*volleyv1.OutputFile) {
	digests := map[string][]byte{}
	for _, file := range f.files {
		digests[file.GetName()] = file.GetDigest()
	}
	for _, file := range files {
		if earlier := digests[file.GetName()]; earlier != nil && !bytes.Equal(earlier, file.GetDigest()) {
			f.warning = outputfiles.WarnOfUnkept(file.GetName(), "a shard ran in several processes, and has only the last one's version")
		}
	}
	var leftOut []*volleyv1.OutputFile
	f.files, leftOut = filelist.JoinWithinLimits(files, f.files)
	if len(leftOut) > 0 {
		f.warning = outputfiles.WarnOfTooMany(leftOut[0].GetName())
	}
}

// addToResult is called when the task has ended. A failed task lists its files too: that tells a later job that its done
// records are not whole without them.
func (f *shardFiles) addToResult(m *mapTask, r *Result) {
	if len(f.files) == 0 {
		return
	}
	if len(m.tracker.Task().Done) > 0 {
		f.warning = finding.WrittenFileNotKept.NewWithRemedy("", "a shard has gone on after an interruption, and lacks the files of the records that it had done by then",
			"name such files after their records in outputs.files, or run the job with --fresh")
	}
	if r.succeeded() {
		m.slot.prep.written.warnOfUnkept(r, f.warning)
	}
	r.Output = filelist.Prepend(f.files, r.Output)
	for i := range r.parts {
		if part := &r.parts[i].result; part.succeeded() {
			part.Output = filelist.Prepend(f.files, part.Output)
		}
	}
}

// warmFiles follows the directory of a warm program, which outlives its tasks. A task gets what has changed while it was
// open, so those that overlap may list the same file.
type warmFiles struct {
	// searches counts the looks at the directory.
	searches int
	byPath   map[string]warmFile
	// open are the tasks that have begun on the program, and have not got their files yet.
	open []*mapTask
	// ofJob stands for the tasks when all have ended, since their memory is reused.
	ofJob *Task
}

type warmFile struct {
	stamp statcache.Stamp
	// search is the one that has first found this stamp.
	search   int
	isStored bool
}

func (f *warmFiles) begin(m *mapTask) {
	m.written.since = f.searches
	f.open = append(f.open, m)
}

// collect gives a task its files, or a finding about them.
func (f *warmFiles) collect(c *execution, m *mapTask, r *Result) {
	i := slices.Index(f.open, m)
	if i < 0 {
		return
	}
	f.open = slices.Delete(f.open, i, i+1)
	if !c.ownDir || !sharding.LooksForWrittenFiles(m.task.Spec) {
		return
	}
	if !m.task.Spec.GetKeepsWritten() {
		noteLeftFiles(m.slot, c, m.task, r)
		return
	}
	if f.byPath == nil {
		f.byPath = map[string]warmFile{}
		f.ofJob = &Task{Spec: m.task.Spec, job: m.task.job}
	}
	f.searches++
	w := newWritten(m.slot, c, m.task)
	count := 0
	found := w.List(math.MaxInt, func(file outputfiles.WrittenFile) bool {
		if stamp := statcache.StampOf(file.Info); f.byPath[file.Path].stamp != stamp {
			if len(f.open) > 0 && filewriters.ExistAt(filepath.Join(c.attemptDir, file.Path)) {
				return false // another task gets it when it is whole
			}
			f.byPath[file.Path] = warmFile{stamp: stamp, search: f.searches}
		}
		if f.byPath[file.Path].search <= m.written.since {
			return false
		}
		count++
		return count <= outputfiles.MaxListed
	})
	saved := saveWritten(m.slot, m.task, w, found, nil, r)
	m.written.add(saved)
	for _, file := range saved {
		name := path.Join(w.Start, file.GetName())
		f.byPath[name] = warmFile{f.byPath[name].stamp, f.byPath[name].search, true}
	}
}

// hasNewClosedFile reports whether a task that ends now, beside others, would get a file that no task has got yet.
func (f *warmFiles) hasNewClosedFile(c *execution, m *mapTask) bool {
	if !c.ownDir || !m.task.Spec.GetKeepsWritten() {
		return false
	}
	found := newWritten(m.slot, c, m.task).List(1, func(file outputfiles.WrittenFile) bool {
		return f.byPath[file.Path].stamp != statcache.StampOf(file.Info) && !filewriters.ExistAt(filepath.Join(c.attemptDir, file.Path))
	})
	return len(found) > 0
}

// close is called when the program has ended. What it has written since its last task stays in the directory.
func (f *warmFiles) close(s *Slot, c *execution) {
	for len(f.open) > 0 {
		m := f.open[0]
		var r Result
		f.collect(c, m, &r)
		m.total.addFinding(r.findings...)
	}
	if len(f.byPath) == 0 {
		return
	}
	w := newWritten(s, c, f.ofJob)
	for _, file := range w.List(math.MaxInt, nil) {
		if known := f.byPath[file.Path]; known.isStored && file.Info != nil && known.stamp == statcache.StampOf(file.Info) {
			c.written.removeLater(w, []*volleyv1.OutputFile{{Name: file.Name}})
		}
	}
}
