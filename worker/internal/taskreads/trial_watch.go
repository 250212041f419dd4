// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"cmp"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/trialfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxWatchedFiles bounds the paths of one process that are looked at. Saves and models have as much room again, since
	// they come after the data.
	maxWatchedFiles = 512
	// maxClockSkew is how much earlier than it happened a file server may date a write that Python has told of.
	maxClockSkew = time.Minute
)

// Trial describes a process that is about to start.
type Trial struct {
	// Index tells trials without parameters apart.
	Index uint64
	// Point is only used during the call that gets it.
	Point sharding.Point
	// Command is filled in, and Env has all variables as NAME=VALUE.
	Command, Env []string
}

// trialWatch collects what one process does with files, for package trialfiles. Its methods that begin with "note" do
// nothing if it is nil. It is guarded by the mu of its Observer.
type trialWatch struct {
	job     *Recorder
	dir     [2]string // where the process has started: see withRealPath
	stamp   uint64
	beganAt time.Time
	places  *namedPlaces

	files map[string]*watchedFile // by absolute path, as the process has spelled it
	// folders are those that Python has made or asked for.
	folders       map[string]bool
	isPythonAlone bool
	// climbed has the paths that the process has spelled with ".." from its directory.
	climbed map[string]bool
}

// watchedFile is a path that a process has used. It need not be that of a file.
type watchedFile struct {
	trialfiles.Use
	// input is nil unless the file has come with the project.
	input     *volleyv1.Input
	isUnasked bool // see recordUnasked
}

func newTrialWatch(job *Recorder, dir string, trial Trial) *trialWatch {
	identity := strconv.AppendUint(nil, trial.Index, 10)
	if trial.Point.Len() > 0 {
		identity = trial.Point.AppendJSON(nil)
	}
	return &trialWatch{
		job: job, dir: withRealPath(dir), stamp: trialfiles.StampOfTrial(identity), beganAt: time.Now(),
		places: newNamedPlaces(job, trial), files: map[string]*watchedFile{}, folders: map[string]bool{}, climbed: map[string]bool{},
	}
}

// nameOf spells a path as Provenance does, whether it leads into the project or into the task's copy.
func (w *trialWatch) nameOf(abs string) string {
	if name, ok := relativeTo(abs, w.dir[:]...); ok {
		return name
	}
	if name, _ := filepath.Rel(w.dir[1], abs); w.job.inputs[name] { // such as ../last.pt
		return name
	}
	return w.job.nameOf(abs)
}

// shortNameOf leaves out the folders that the path has in common with the project, or with the task's copy.
func (w *trialWatch) shortNameOf(abs string) string {
	name := w.nameOf(abs)
	if w.climbed[abs] {
		name, _ = filepath.Rel(w.dir[1], abs) // both are absolute
	}
	if path.IsAbs(name) {
		name, _ = filepath.Rel(cmp.Or(sharding.StartDir(w.job.spec), "/"), name) // both are absolute
	}
	return name
}

func (w *trialWatch) roleOf(abs string) trialfiles.Role {
	name := w.shortNameOf(abs)
	isWorkers := name == "results.json" || strings.HasPrefix(path.Base(abs), ".")
	if isWorkers {
		return trialfiles.Bookkeeping
	}
	return trialfiles.RoleOf(w.places.revealFolders(name))
}

// fileAt returns nil if there is no room for the path, or if it is of no interest.
func (w *trialWatch) fileAt(abs string) *watchedFile {
	if f := w.files[abs]; f != nil || len(w.files) >= 2*maxWatchedFiles {
		return f
	}
	role := w.roleOf(abs)
	if role == trialfiles.Bookkeeping || (len(w.files) >= maxWatchedFiles && role < trialfiles.Model) {
		return nil
	}
	f := &watchedFile{Use: trialfiles.Use{Role: role, IsNamed: true}, input: w.job.trials.inputNamed(w.job.spec, w.nameOf(abs))}
	w.files[abs] = f
	return f
}

func (w *trialWatch) noteRecord(record hookRecord) {
	if w == nil || !path.IsAbs(record.name) {
		return
	}
	abs := filepath.Clean(record.name)
	if strings.HasPrefix(record.name, w.dir[1]+"/../") && len(w.climbed) < maxWatchedFiles {
		w.climbed[abs] = true
	}
	switch record.kind {
	case recordFound, recordWritten: // the latter includes mkdir
		if len(w.folders) < maxWatchedFiles {
			w.folders[abs] = true
		}
	case recordRead, recordTested, recordMissed, recordUnasked, recordReplaced, recordRepeated, recordUpdated:
		if f := w.fileAt(abs); f != nil {
			w.addRecord(f, record)
		}
	}
}

func (w *trialWatch) addRecord(f *watchedFile, record hookRecord) {
	switch record.kind {
	case recordUnasked:
		f.isUnasked = true
	case recordMissed:
		f.Missed = f.Missed || (!f.isUnasked && f.Replaced == 0)
	case recordTested:
		f.Tested = f.Tested || (!f.ReadOld && !f.ReadNew)
	case recordReplaced:
		f.Replaced = max(f.Replaced, 1) // each rank or helper of a trial may write it once
	case recordRepeated:
		f.Replaced = 2
	case recordUpdated:
		f.Updated = true
	case recordRead:
		modified := time.Unix(0, record.modified)
		isOld := modified.Before(w.job.beganAt)
		if in := f.input; in != nil && in.GetModifiedMs() != 0 { // a checkpoint may have brought another version
			isOld = w.isAsSent(in, record.size, modified)
		}
		f.ReadOld = f.ReadOld || isOld
		f.ReadNew = f.ReadNew || !isOld
		f.ReadOwn = f.ReadOwn || (!isOld && w.isWhileRunning(modified))
	}
}

func (w *trialWatch) noteOpen(event openEvent) {
	if w == nil || event.isFolder || !w.job.inputs[event.name] {
		return
	}
	abs := filepath.Join(w.dir[1], event.name)
	w.places.addScript(abs)
	if f := w.fileAt(abs); f != nil {
		f.Opened = true
	}
}

// notePrograms is told whether the hook has seen all programs so far.
func (w *trialWatch) notePrograms(isPythonAlone bool) {
	if w != nil {
		w.isPythonAlone = isPythonAlone
	}
}

func (w *trialWatch) isWhileRunning(at time.Time) bool {
	return at.After(w.beganAt.Add(-fileClockTick))
}

// isAsSent reports whether a file is still that of the project. The copy of a fresh one is dated back.
func (w *trialWatch) isAsSent(in *volleyv1.Input, size int64, modified time.Time) bool {
	isDatedBack := modified.UnixMilli() < in.GetModifiedMs() && !w.isWhileRunning(modified)
	return size == in.GetSize() && (modified.UnixMilli() == in.GetModifiedMs() || isDatedBack)
}

// listNotes is called with the rights of the task when the process has ended. The notes about saves and models come first.
// isOwn reports whether a path without links is the task's or the worker's, and isBesideTask whether it is in the job's
// folder on the worker but outside the task's.
func (w *trialWatch) listNotes(isOwn, isBesideTask func(abs string) bool) (notes []*volleyv1.PathUse) {
	w.addChangedFiles(isOwn)
	w.relateFiles()
	paths := slices.SortedFunc(maps.Keys(w.files), func(a, b string) int {
		return cmp.Or(cmp.Compare(w.files[b].Role, w.files[a].Role), cmp.Compare(a, b))
	})
	for _, abs := range paths {
		real, info := statRegular(abs)
		if info == nil || !utf8.ValidString(abs+real) {
			continue // such as a temporary file, or /dev/null
		}
		use := w.completeUse(w.files[abs], real, info)
		use.LacksParameters = w.places.lacksParameters(w.shortNameOf(abs))
		if note := trialfiles.StartNote(w.nameOf(abs), w.stamp, use); note != nil && (use.IsInput || !isOwn(real)) {
			notes = append(notes, note)
		}
		// An empty file is a lock or a mark, unless another trial has just truncated it.
		isMark := info.Size() == 0 && use.Role < trialfiles.Model
		isShared := !isOwn(real) || (w.climbed[abs] && isBesideTask(real))
		if !isShared || isMark || trialfiles.WriteNote(real, w.stamp, use) == nil {
			continue
		}
		if use.Changed {
			use.Rewrite = w.job.trials.compareContent(w, real, info, use.Replaced == 0)
		}
		notes = append(notes, trialfiles.WriteNote(real, w.stamp, use))
	}
	return append(notes, w.listInherited(isOwn)...)
}

// listInherited returns notes about the saves of earlier trials that a program which tells nothing names, and has left as they were.
func (w *trialWatch) listInherited(isOwn func(abs string) bool) (notes []*volleyv1.PathUse) {
	if w.isPythonAlone || !w.job.trials.hasContents() {
		return nil
	}
	isOfJob := func(info fs.FileInfo) bool { return changeTime(info).After(w.job.beganAt.Add(-fileClockTick)) }
	for real, isNamed := range w.places.findChanged(nil, isOwn, isOfJob) {
		left, isLeft := w.job.trials.contentBefore(w, real)
		if !isNamed || !isLeft || left.trial == w.stamp {
			continue
		}
		_, info := statRegular(real)
		if info != nil && left.version == versionOf(info) && w.roleOf(real) >= trialfiles.TrainedModel {
			notes = append(notes, trialfiles.InheritedNote(real, w.stamp))
		}
	}
	return notes
}

// addChangedFiles adds what has changed in the places that the process names.
func (w *trialWatch) addChangedFiles(isOwn func(abs string) bool) {
	known := map[string]bool{}
	for abs, f := range w.files {
		if f.Replaced > 0 || f.Updated || f.Missed {
			real, _ := statRegular(abs)
			known[real] = true
		}
	}
	isChanged := func(info fs.FileInfo) bool { return w.isWhileRunning(changeTime(info)) }
	for abs, isNamed := range w.places.findChanged(slices.Sorted(maps.Keys(w.folders)), isOwn, isChanged) {
		if known[abs] || w.files[abs] != nil {
			continue
		}
		if f := w.fileAt(abs); f != nil {
			f.IsNamed = isNamed
		}
	}
}

// relateFiles sets what follows for a file from the others.
func (w *trialWatch) relateFiles() {
	downloadFolders := map[string]bool{}
	writtenSeries := map[string]bool{}
	for abs, f := range w.files {
		if f.Missed && f.Replaced == 1 && f.Role == trialfiles.Data {
			downloadFolders[path.Dir(abs)] = true
		}
		if f.Replaced > 0 {
			writtenSeries[withoutDigits(abs)] = true
		}
	}
	for abs, f := range w.files {
		f.BesideDownload = provenance.HasParentIn(downloadFolders, path.Dir(abs))
		f.HasSuccessor = writtenSeries[withoutDigits(abs)]
	}
}

// completeUse adds what the state of a file tells. real is its path without links.
func (w *trialWatch) completeUse(f *watchedFile, real string, info fs.FileInfo) trialfiles.Use {
	use := f.Use
	use.IsInput = f.input != nil
	use.IsPythonAlone = w.isPythonAlone
	isToldByPython := use.ReadOld || use.ReadNew || use.Replaced > 0
	use.Opened = use.Opened && !isToldByPython && !w.isPythonAlone
	changed := changeTime(info)
	if in := f.input; in != nil && in.GetModifiedMs() != 0 { // a copy is as new as its task
		use.Changed = w.isWhileRunning(changed) && !w.isAsSent(in, info.Size(), info.ModTime())
	} else {
		use.Changed = w.isWhileRunning(changed) && !w.job.trials.wasLeftBefore(w, real, info)
	}
	if changed.Before(w.beganAt.Add(-maxClockSkew)) { // the open has failed, or the task has a /tmp of its own
		use.Replaced = 0
	}
	return use
}

// statRegular returns the path of a regular file without links, and its state. That is nil for anything else.
func statRegular(abs string) (real string, _ fs.FileInfo) {
	info, err := os.Stat(abs)
	if err != nil || !info.Mode().IsRegular() {
		return "", nil
	}
	if real, err = filepath.EvalSymlinks(abs); err != nil {
		return "", nil
	}
	return real, info
}

func changeTime(info fs.FileInfo) time.Time {
	_, changed := environment.FileTimes(info)
	return changed
}

func withoutDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "")
}
