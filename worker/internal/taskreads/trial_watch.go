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
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/trialfiles"
	"github.com/volley-batch/volley/internal/sys/netfs"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxWatchedFiles bounds the paths of one process that are looked at. Saves and models have as much room again, since
	// they come after the data.
	maxWatchedFiles = 512
	// maxTrialsWithoutSaves are looked at for a job on one node. Its trials behave alike, and a million short ones must not pay.
	maxTrialsWithoutSaves = 64
	// maxSharedFiles bounds the uses that one process reports.
	maxSharedFiles = 32
	// maxClockSkew is how much earlier than it happened a file server may date a write that Python has told of.
	maxClockSkew = time.Minute
)

// fetchers are the programs with which Python code gets files that it lacks.
var fetchers = []string{"sh", "bash", "curl", "wget", "aws", "gsutil", "gcloud", "rsync", "scp", "cp", "tar", "unzip"}

// Trial describes a process that is about to start.
type Trial struct {
	// Index is that of the task or rank in its lease.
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
	index   uint64
	beganAt time.Time
	places  *namedPlaces

	files map[string]*watchedFile // by absolute path, as the process has spelled it
	// folders are those that Python has made or asked for.
	folders map[string]bool
	// hasConnectedOrCopied is about Python itself, and hasStartedFetcher about one of fetchers.
	hasConnectedOrCopied, hasStartedFetcher bool
	// climbed has the paths that the process has spelled with ".." from its directory.
	climbed map[string]bool
}

// watchedFile is a path that a process has used. It need not be that of a file.
type watchedFile struct {
	trialfiles.Use
	// input is nil unless the file has come with the project.
	input     *volleyv1.Input
	isUnasked bool // see recordUnasked
	// isWrittenFirst: it was replaced before it was known.
	isWrittenFirst bool
	// isLoadedAsSent: the process has read the content that has come with the project.
	isLoadedAsSent bool
}

// isKnown reports whether the process has looked for the file or has read it.
func (f *watchedFile) isKnown() bool {
	return f.Missed || f.Tested || max(f.LoadedEarlierMS, f.LoadedMeanwhileMS) > 0
}

func newTrialWatch(job *Recorder, dir string, trial Trial) *trialWatch {
	return &trialWatch{
		job: job, dir: withRealPath(dir), index: trial.Index, beganAt: time.Now(),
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
	isWorkers := name == "results.json" || strings.HasPrefix(path.Base(abs), ".") || strings.HasPrefix(name, path.Dir(functionProgram)+"/")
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
	f := &watchedFile{Use: trialfiles.Use{Role: role}, input: w.job.inputFiles()[w.nameOf(abs)]}
	w.files[abs] = f
	return f
}

func (w *trialWatch) noteRecord(record hookRecord) {
	if w == nil {
		return
	}
	w.hasConnectedOrCopied = w.hasConnectedOrCopied || record.kind == recordFetched
	w.hasStartedFetcher = w.hasStartedFetcher || (record.kind == recordForeign && slices.Contains(fetchers, record.name))
	if !path.IsAbs(record.name) {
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
	case recordRead, recordReread, recordTested, recordMissed, recordUnasked, recordReplaced, recordRepeated, recordUpdated:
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
		f.Tested = f.Tested || (!f.isKnown() && f.Replaced == 0)
	case recordReplaced:
		f.isWrittenFirst = f.isWrittenFirst || !f.isKnown()
		f.Replaced = max(f.Replaced, 1) // each rank or helper of a trial may write it once
	case recordRepeated:
		f.Replaced = 2
	case recordUpdated:
		f.Updated = true
	case recordRead, recordReread:
		modified := time.Unix(0, record.modified)
		f.ReadBack = f.ReadBack || f.isWrittenFirst
		switch {
		case f.Replaced > 0, f.Missed:
			f.LoadedMeanwhileMS = modified.UnixMilli()
		case f.input != nil && w.isAsSent(f.input, record.size, modified):
			f.LoadedEarlierMS = modified.UnixMilli()
			f.isLoadedAsSent = true
		case modified.Before(w.beganAt):
			f.LoadedEarlierMS = modified.UnixMilli()
		default:
			f.LoadedMeanwhileMS = modified.UnixMilli()
		}
	}
}

func (w *trialWatch) noteOpen(event openEvent) {
	if w != nil && !event.isFolder && w.job.inputs[event.name] {
		w.places.addScript(filepath.Join(w.dir[1], event.name))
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

// listUses is called with the rights of the task when the process has ended. Saves and models come first. isOwn reports
// whether a path without links is the task's or the worker's, and isBesideTask whether it is in the job's folder on the
// worker but outside the task's.
func (w *trialWatch) listUses(isOwn, isBesideTask func(abs string) bool) (uses []*volleyv1.SharedFileUse) {
	endedAt := time.Now()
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
		use := w.completeUse(abs, real, info).Report()
		switch isShared := !isOwn(real) || (w.climbed[abs] && isBesideTask(real)); {
		case use == nil:
			continue
		case isShared:
			use.Path = real
			use.Host = hostOf(real)
		case w.files[abs].isLoadedAsSent && use.GetResumes():
			use.Path = w.nameOf(abs)
		default:
			continue
		}
		use.Index = w.index
		use.BeganMs = w.beganAt.UnixMilli()
		use.EndedMs = endedAt.UnixMilli()
		uses = append(uses, use)
		if len(uses) == maxSharedFiles {
			break
		}
	}
	return uses
}

// hostOf returns SharedFileUse.host.
func hostOf(abs string) string {
	if netfs.Holds(abs) {
		return ""
	}
	host, _ := os.Hostname() // without a name, it counts as a file server
	return host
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
	for abs := range w.places.findChanged(slices.Sorted(maps.Keys(w.folders)), isOwn, isChanged) {
		if !known[abs] {
			w.fileAt(abs)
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
func (w *trialWatch) completeUse(abs, real string, info fs.FileInfo) trialfiles.Use {
	f := w.files[abs]
	use := f.Use
	use.MayFetch = w.hasStartedFetcher || (w.hasConnectedOrCopied && use.Replaced > 0)
	use.IsInCommand = w.places.isInCommand(abs)
	use.HasCheckpoints = w.job.spec.GetCheckpoint() != nil
	changed := changeTime(info)
	isUnchangedCopy := f.input != nil && w.isAsSent(f.input, info.Size(), info.ModTime()) // a copy is as new as its task
	isAsLoaded := info.ModTime().UnixMilli() == use.LoadedEarlierMS
	use.Changed = w.isWhileRunning(changed) && !isUnchangedCopy && !isAsLoaded
	if use.Changed && use.LoadedMeanwhileMS == 0 && wasReadSinceChange(real) {
		use.LoadedMeanwhileMS = info.ModTime().UnixMilli()
	}
	if changed.Before(w.beganAt.Add(-maxClockSkew)) { // the open has failed, or the task has a /tmp of its own
		use.Replaced = 0
	}
	return use
}

// wasReadSinceChange reports whether any program has read the present content, if the file system keeps track of that.
func wasReadSinceChange(abs string) bool {
	var stat unix.Stat_t
	return unix.Stat(abs, &stat) == nil && stat.Atim.Nano() > stat.Mtim.Nano()
}

func indexInputFiles(spec *volleyv1.JobSpec) map[string]*volleyv1.Input {
	files := map[string]*volleyv1.Input{}
	for _, in := range spec.GetInputs() {
		if !in.GetDirectory() && !in.GetArchive() {
			files[sharding.InputName(in)] = in
		}
	}
	return files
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
