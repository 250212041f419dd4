// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"context"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/sys/plainfile"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Observer follows the processes that one slot starts for a job, one after the other. A nil Observer does nothing.
type Observer struct {
	monitor *Monitor
	job     *Recorder
	opens   subscriber

	mu        sync.Mutex
	log       *hookLog // nil: tasks get no hook
	dir       string   // where the process has started
	lookups   dataLookups
	originals *originalReads // of the last process; nil: it has no copy of a project on this node
	trial     *trialWatch    // of the running process; nil: it is not looked at
	isRunning bool
	hasHook   bool // the job's program has loaded the hook
	isBlind   bool // a folder with inputs could not be watched
	// libraryLog reads the same file as log, for NewGPULibraries.
	libraryLog hookLog
	// warning is what the hook has found since the last TakeWarning; nil: nothing.
	warning *volleyv1.Finding
	// sharedFiles is what trials have done since the last TakeSharedFiles.
	sharedFiles []*volleyv1.SharedFileUse
}

// Environment is that of a process which is about to start.
type Environment interface {
	Lookup(name string) (string, bool)
	Set(name, value string)
}

// Begin is called before a process starts in dir. hasNewFolders is false if dir has those of the last process,
// under whatever name.
func (o *Observer) Begin(dir string, hasNewFolders bool, env Environment) {
	o.mu.Lock()
	defer o.mu.Unlock()
	watch := &o.monitor.watch
	if hasNewFolders {
		watch.removeFolders(&o.opens)
		if o.job.spec.GetWorkdir() == "" {
			o.watchFolders(dir)
		} else {
			watch.openAsWorker()
			o.job.Rights.Try(func() { o.watchFolders(dir) })
		}
	}
	watch.takeOpens(&o.opens, true) // those so far are the worker's own
	o.dir, o.isRunning, o.hasHook = dir, true, false
	o.originals = beginOriginalReads(o.job, dir, env)
	o.trial = nil
	if o.log == nil {
		return
	}
	o.log.reset()
	o.libraryLog = *o.log
	o.lookups = dataLookups{}
	env.Set("VOLLEY_READS", o.log.file.Name())
	own, _ := env.Lookup("PYTHONPATH")
	if own != "" {
		own = ":" + own
	}
	env.Set("PYTHONPATH", o.monitor.hookDir()+own)
}

// BeginTrial follows Begin in a job for which trialfiles.HasTrials holds. describe is called if the process is looked at.
func (o *Observer) BeginTrial(describe func() Trial) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.job.trialsWithoutSaves.Add(1) <= maxTrialsWithoutSaves {
		o.trial = newTrialWatch(o.job, o.dir, describe())
	}
}

// watchFolders is called under mu.
func (o *Observer) watchFolders(dir string) {
	watch := &o.monitor.watch
	for name, hasInputs := range o.job.folders {
		isWatched := watch.addFolder(&o.opens, o.pathOfFolder(dir, name), name)
		o.isBlind = o.isBlind || (hasInputs && !isWatched)
	}
	for _, name := range o.job.subfolders {
		watch.addSubfolder(&o.opens, o.pathOfFolder(dir, name), name)
	}
}

// LogPath returns the file to which the task's processes append; empty: there is none. o may be nil.
func (o *Observer) LogPath() string {
	if o == nil || o.log == nil {
		return ""
	}
	return o.log.file.Name()
}

func (o *Observer) pathOfFolder(dir, name string) string {
	if o.job.spec.GetWorkdir() != "" {
		return provenance.AbsolutePath(o.job.spec, name)
	}
	return filepath.Join(dir, name)
}

// End is called when the process has ended, before the worker opens any of its files.
func (o *Observer) End() {
	if o != nil {
		o.collectUses(false)
		o.endTrial()
	}
}

// endTrial looks at files without the Recorder's lock, for which the other tasks of the job would wait.
func (o *Observer) endTrial() {
	o.mu.Lock()
	defer o.mu.Unlock()
	trial := o.trial
	o.trial = nil
	if trial == nil {
		return
	}
	at := o.findPlaces()
	isOwn := func(abs string) bool {
		name, isCopy := o.nameOf(abs, at)
		return name == "" || isCopy
	}
	var uses []*volleyv1.SharedFileUse
	o.job.Rights.Try(func() { uses = trial.listUses(isOwn, at.isBesideTask) })
	o.sharedFiles = append(o.sharedFiles, uses...)
	if slices.ContainsFunc(uses, func(u *volleyv1.SharedFileUse) bool { return u.GetSaves() || u.GetResumes() }) {
		o.job.trialsWithoutSaves.Store(math.MinInt64)
	}
}

// TakeSharedFiles returns, once, what the trials up to the last End have done with files that other trials can reach.
func (o *Observer) TakeSharedFiles() []*volleyv1.SharedFileUse {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	uses := o.sharedFiles
	o.sharedFiles = nil
	return uses
}

// Record returns Recorder.Record, with all that a running process has done so far.
func (o *Observer) Record() *volleyv1.Reads {
	if o == nil {
		return nil
	}
	o.collectUses(true)
	return o.job.Record()
}

// TakeWarning returns, once, what the hook has warned of up to the last End or Record; nil: nothing.
func (o *Observer) TakeWarning() *volleyv1.Finding {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	warning := o.warning
	o.warning = nil
	return warning
}

// OriginalReads returns the inputs whose originals the last process has read so far, or may have.
func (o *Observer) OriginalReads() []OriginalRead {
	if o == nil || o.job.original == nil {
		return nil
	}
	o.collectUses(true)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.job.mu.Lock()
	defer o.job.mu.Unlock()
	return o.originals.list(o.job.isPythonAlone())
}

// MayHaveImported reports whether a task of the job may have asked for a module so far. See reads.ModuleOf.
func (o *Observer) MayHaveImported(module string) bool {
	if o == nil {
		return true
	}
	o.collectUses(true)
	o.job.mu.Lock()
	defer o.job.mu.Unlock()
	return !o.job.isPythonAlone() || o.job.uses[module].GetUses()&reads.Module != 0
}

// NewGPULibraries returns the folders of the GPU libraries that the last process has imported since the previous call.
// It leaves the record as it is, so it may be called before Python has started.
func (o *Observer) NewGPULibraries() (dirs []string) {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.libraryLog.file != nil {
		o.libraryLog.readRecords(func(record hookRecord) {
			if record.kind == recordGPULibrary {
				dirs = append(dirs, record.name)
			}
		})
	}
	return dirs
}

// Close releases its watches and its log.
func (o *Observer) Close() {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isRunning = false
	o.monitor.watch.removeFolders(&o.opens)
	if o.log != nil {
		o.log.remove()
	}
}

func (o *Observer) collectUses(goesOn bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.isRunning {
		return
	}
	o.isRunning = goesOn
	// The hook writes before it opens, so in this order the log has all of Python's opens among the events.
	opened, isComplete := o.monitor.watch.takeOpens(&o.opens, goesOn)
	o.job.mu.Lock()
	defer o.job.mu.Unlock()
	if !isComplete || o.isBlind {
		o.job.addGaps(reads.OpensUnknown)
	}
	isIntact := o.log != nil && o.readHookLog()
	o.job.Node.DescribeImports(context.Background())
	if !isIntact || !o.hasHook {
		o.job.addGaps(reads.LookupsUnknown)
	}
	for event := range opened {
		o.addOpen(event, opened)
		o.trial.noteOpen(event)
	}
	if !goesOn {
		o.job.Rights.Try(func() { o.lookups.addToRecord(o.job) })
		o.originals.removeLinks()
	}
}

// places has the folders by which the hook's paths are named. Python sees them as written, or without links.
type places struct{ task, data, cache, project [2]string }

func withRealPath(dir string) [2]string {
	real, _ := filepath.EvalSymlinks(dir) // empty if it is not on this node
	return [2]string{dir, real}
}

func (o *Observer) findPlaces() *places {
	return &places{withRealPath(o.dir), withRealPath(o.monitor.DataDir), withRealPath(o.monitor.CacheDir), withRealPath(sharding.StartDir(o.job.spec))}
}

// isBesideTask reports whether a path without links is in work/JOB of the worker's data, but not in work/JOB/TASK.
func (at *places) isBesideTask(abs string) bool {
	for own := at.task[1]; own != filepath.Dir(own); own = filepath.Dir(own) {
		if job := filepath.Dir(own); filepath.Dir(job) == filepath.Join(at.data[1], "work") {
			return plainfile.IsWithin(abs, job) && !plainfile.IsWithin(abs, own)
		}
	}
	return false
}

func (o *Observer) readHookLog() bool {
	var at *places
	return o.log.readRecords(func(record hookRecord) {
		o.originals.noteRecord(record)
		o.trial.noteRecord(record)
		switch record.kind {
		case recordLinked, recordGPULibrary, recordReplaced, recordRepeated, recordUpdated, recordUnasked, recordReread, recordFetched:
		case recordOneNode:
			o.warning = finding.LauncherConflict.New("torchrun", "torchrun has --standalone or --nnodes=1, so each node runs a training of its own")
		case recordStarted:
			o.hasHook = o.hasHook || record.name == o.job.program && record.name != ""
		case recordForeign:
			if !reads.UsesNoFiles(record.name) && record.name != "git" { // loggers ask git for the commit
				o.job.addGaps(reads.LookupsUnknown)
			}
		case recordAtStart:
			o.job.addUse(reads.ModuleOf(record.name), reads.Module, 0)
		case recordModule:
			o.job.addUse(reads.ModuleOf(record.name), reads.Module, 0)
			o.job.Node.AddImport(reads.ModuleOf(record.name))
		case recordPython:
			o.job.Node.AddPython(record.name, o.isOfJob)
		case recordPlugins:
			o.job.addUse(reads.PluginModule, reads.Module, 0)
		default:
			if at == nil {
				at = o.findPlaces()
			}
			o.addPathRecord(record, at)
		}
	})
}

// isOfJob reports whether a path was sent or built for the job, and is not the node's own.
func (o *Observer) isOfJob(abs string) bool {
	folders := []string{o.monitor.DataDir, o.monitor.CacheDir}
	if o.job.spec.GetWorkdir() == "" {
		folders = append(folders, o.dir)
	}
	return slices.ContainsFunc(folders, func(dir string) bool {
		spellings := withRealPath(dir)
		_, isWithin := relativeTo(abs, spellings[:]...)
		return isWithin
	})
}

// nameOf returns the name of an absolute path, and whether it stands for a file of the task's copy of the project. The
// name is empty for the worker's own files.
func (o *Observer) nameOf(abs string, at *places) (name string, isCopy bool) {
	hasCopy := o.job.spec.GetWorkdir() == ""
	if name, ok := relativeTo(abs, at.task[:]...); ok && hasCopy {
		return name, true
	}
	if name, ok := relativeTo(abs, at.project[:]...); ok && provenance.IsInTaskFolder(at.project[0]) { // it lies among the worker's files
		return name, false
	}
	for i, data := range at.data {
		if _, ok := relativeTo(abs, data, at.cache[i], o.monitor.Dir); ok {
			if hasCopy { // such as ../data/x.csv
				name, _ = filepath.Rel(at.task[i], abs)
			}
			return name, true
		}
	}
	if name, ok := relativeTo(abs, at.project[:]...); ok {
		return name, false
	}
	return abs, false
}

func (o *Observer) addPathRecord(record hookRecord, at *places) {
	job, abs := o.job, filepath.Clean(record.name)
	name, isCopy := o.nameOf(abs, at)
	if name == "" || job.isLeftOut(name) {
		return
	}
	if record.kind == recordTested {
		if litter.IsIn(name) {
			return // programs test each entry of a folder
		}
		record.kind = recordRead
	}
	if isCopy && !job.inputs[name] && !job.written[name] && record.kind == recordRead { // the task may have made a link to its data
		if target, err := filepath.EvalSymlinks(abs); err == nil && target != abs {
			o.addPathRecord(hookRecord{kind: record.kind, name: target, stamp: record.stamp}, at)
		}
	}
	if !isCopy {
		o.lookups.note(hookRecord{kind: record.kind, name: name, stamp: record.stamp})
	}
	switch record.kind {
	case recordWritten:
		job.addWritten(name)
		if !isCopy && !path.IsAbs(name) && provenance.IsInTaskFolder(at.project[0]) { // the next task that submits the job lacks the file
			job.addUse(name, reads.Written, reads.Varies)
		}
	case recordExecuted:
		if job.uses[name] != nil || job.inputs[name] {
			job.addUse(name, reads.Executed, 0)
		}
	case recordSearched, recordFound:
		if job.inputs[name] && record.kind == recordSearched {
			job.addUse(name, reads.Searched, 0)
		} else if job.inputs[name] {
			job.addUse(name, reads.Read, 0)
		}
	case recordMissed:
		if isCopy {
			o.addMissInCopy(name, abs)
		} else if !path.IsAbs(name) { // elsewhere, libraries try hundreds of places
			job.addUseInPlace(name, reads.Missed, reads.NoFile)
		}
	case recordRead, recordListed:
		uses := reads.Read
		if record.kind == recordListed {
			uses = reads.Listed
		}
		if !isCopy {
			job.addUseInPlace(name, uses, record.stamp)
		} else if job.inputs[name] {
			job.addUse(name, uses, 0)
		}
		if job.uses[name] != nil {
			job.byPython[name] = true
		}
	}
}

func (o *Observer) addMissInCopy(name, abs string) {
	uses := reads.Missed
	if _, err := os.Lstat(abs); err == nil {
		uses |= reads.Written
	}
	// Below a folder that the job makes, each task may have other names.
	if uses == reads.Missed || o.job.inputs[path.Dir(name)] {
		o.job.addUse(name, uses, 0)
	}
}

// addOpen records one of the events that the kernel has reported.
func (o *Observer) addOpen(event openEvent, all map[openEvent]bool) {
	job, name := o.job, sourceOf(event.name)
	isPythonAlone := job.isPythonAlone()
	switch {
	case job.isLeftOut(name):
	case event.isFolder:
		if !isPythonAlone && job.inputs[name] && job.uses[name].GetUses()&reads.Searched == 0 {
			job.addUse(name, reads.Listed, 0)
		}
	case job.inputs[name]:
		job.addUse(name, reads.Read, 0)
		o.originals.noteOpenedCopy(name)
		if job.byPython[name] || reads.IsSourceText(name) {
			return
		}
		// Compiled code has read it, and may have found it by a pattern.
		for dir := name; dir != path.Dir(dir); {
			dir = path.Dir(dir)
			if all[openEvent{dir, true, event.isShared}] {
				job.addUse(reads.SiblingPattern(dir, name), reads.Listed, 0)
			}
		}
	case job.spec.GetWorkdir() == "" || job.byPython[name] || isPythonAlone && reads.IsSourceText(name):
	case event.isShared || reads.IsDocument(name):
		job.addOpenInPlace(name, reads.Doubtful)
	default:
		job.addOpenInPlace(name, reads.Read)
	}
}

// sourceOf returns the source of a compiled Python module, and any other name as it is.
func sourceOf(name string) string {
	dir := path.Dir(name)
	if path.Base(dir) != "__pycache__" {
		return name
	}
	stem, _, _ := strings.Cut(path.Base(name), ".")
	return path.Join(path.Dir(dir), stem+".py")
}
