// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/sys/plainfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxNames bounds the record of a job on one node, and maxNamesInFolder the entries of one folder in it.
	maxNames         = 8192
	maxNamesInFolder = 256
	// maxWritten bounds the paths that are remembered as the job's own.
	maxWritten = 100_000
	// maxFolders and maxEntries bound the search for folders to watch in a workdir, and in each of those.
	maxFolders = 500
	maxEntries = 1000
	// fileClockTick is how much earlier than it happened a file system may date a change.
	fileClockTick = 10 * time.Millisecond
	// functionProgram is the input of a job of the Python package, whose script only chooses an interpreter.
	functionProgram = ".volley-function/main.py"
)

// Recorder has the record of one job on this node.
type Recorder struct {
	// Node, unless nil, learns of the Python and the modules that tasks use. It is set before the first task, and used under mu.
	Node *nodefacts.Recorder
	// IsRecordData, unless nil, reports whether an absolute path counts for single records. It is set like Node.
	IsRecordData func(abs string) bool
	// Rights are those with which the user's own files are looked at; nil: the worker's. They are set like Node.
	Rights *filerights.Rights

	spec *volleyv1.JobSpec
	// program must load the hook, or the record has a gap.
	program string
	// inputs are the names of the job's inputs and their folders. covered are those folders that count as a whole.
	inputs, covered map[string]bool
	// folders are the names of those to watch. The value says that one has inputs which count only if they are read.
	folders map[string]bool
	// subfolders are the other folders among the inputs that lie in one of those. Only their listing is recorded.
	subfolders []string
	beganAt    time.Time
	original   *originalProject // may be nil
	// trialsWithoutSaves counts the processes that are looked at as trials. It is negative once one has saved to a shared file.
	trialsWithoutSaves atomic.Int64
	// inputFiles has the regular files among the inputs, by name.
	inputFiles func() map[string]*volleyv1.Input

	mu       sync.Mutex
	uses     map[string]*volleyv1.PathUse
	inFolder map[string]int
	written  map[string]bool
	byPython map[string]bool // the files that Python itself has read
	entries  reads.EntryStamper
	record   *volleyv1.Reads // replaced for each change; its paths only grow
}

// NewRecorder is called before the first task of a job starts. It blocks while it lists the folders of a workdir.
func NewRecorder(spec *volleyv1.JobSpec) *Recorder {
	r := &Recorder{
		spec: spec, program: reads.OnlyProgram(spec), inputs: map[string]bool{".": true}, covered: map[string]bool{}, folders: map[string]bool{},
		uses: map[string]*volleyv1.PathUse{}, inFolder: map[string]int{}, written: map[string]bool{}, byPython: map[string]bool{}, record: &volleyv1.Reads{},
	}
	for _, w := range spec.GetProvenance().GetWatched() {
		r.covered[w.GetPath()] = w.FileSize == nil && (spec.GetWorkdir() != "" || path.IsAbs(w.GetPath()))
	}
	var inputFolders []string
	for _, in := range spec.GetInputs() {
		name := sharding.InputName(in)
		r.covered[name] = in.GetArchive() || in.GetDirectory() && in.GetExternal() != ""
		for at := name; !r.inputs[at]; at = path.Dir(at) {
			r.inputs[at] = true
			if at != name || in.GetDirectory() {
				inputFolders = append(inputFolders, at)
			}
		}
		if in.GetExternal() != "" && in.GetRole() == volleyv1.InputRole_INPUT_ROLE_UNSPECIFIED {
			continue
		}
		for at := path.Dir(name); !r.folders[at]; at = path.Dir(at) {
			r.folders[at] = true
		}
		if path.Ext(name) == ".py" { // an earlier job may have compiled it
			r.folders[path.Join(path.Dir(name), "__pycache__")] = true
		}
	}
	if r.inputs[functionProgram] {
		r.program = path.Base(functionProgram)
	}
	if spec.GetWorkdir() != "" {
		r.addFoldersOfWorkdir()
	}
	r.subfolders = slices.DeleteFunc(inputFolders, func(name string) bool {
		_, isWatched := r.folders[name]
		_, liesInWatched := r.folders[path.Dir(name)]
		return isWatched || !liesInWatched
	})
	r.original = findOriginalProject(spec)
	r.inputFiles = sync.OnceValue(func() map[string]*volleyv1.Input { return indexInputFiles(spec) })
	r.beganAt = time.Now().Add(-fileClockTick)
	return r
}

// addFoldersOfWorkdir adds the upper folders first.
func (r *Recorder) addFoldersOfWorkdir() {
	queue := []string{r.spec.GetWorkdir()}
	for i := 0; i < min(len(queue), maxFolders); i++ {
		name := r.nameOf(queue[i])
		if r.covered[name] || environment.Is(queue[i]) {
			continue
		}
		f, err := os.Open(queue[i])
		if err != nil {
			continue // tasks cannot list it either
		}
		entries, _ := f.ReadDir(maxEntries)
		_ = f.Close()
		if !r.folders[name] {
			r.folders[name] = false
		}
		for _, e := range entries {
			if e.IsDir() && !strings.HasPrefix(e.Name(), ".") {
				queue = append(queue, filepath.Join(queue[i], e.Name()))
			}
		}
	}
}

// nameOf spells a path that tasks use in place as volleyv1.Provenance does.
func (r *Recorder) nameOf(abs string) string {
	if name, ok := relativeTo(abs, sharding.StartDir(r.spec)); ok {
		return name
	}
	return abs
}

// relativeTo returns a path relative to the first of the folders that holds it.
func relativeTo(abs string, dirs ...string) (string, bool) {
	for _, dir := range dirs {
		if dir != "" && plainfile.IsWithin(abs, dir) {
			return path.Join(".", abs[len(dir):]), true
		}
	}
	return "", false
}

// Record returns all that was recorded so far. The paths of a later record begin with those of an earlier one.
func (r *Recorder) Record() *volleyv1.Reads {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.Node != nil && len(r.Node.Facts()) > len(r.record.GetNodeFacts()) {
		r.record = &volleyv1.Reads{Paths: r.record.GetPaths(), Gaps: r.record.GetGaps(), NodeFacts: r.Node.Facts()}
	}
	return r.record
}

// The methods below are called under mu.

// isPythonAlone reports whether the hook has seen all programs of the job.
func (r *Recorder) isPythonAlone() bool { return r.record.GetGaps()&reads.LookupsUnknown == 0 }

func (r *Recorder) addGaps(gaps uint32) {
	if gaps&^r.record.GetGaps() != 0 {
		r.record = &volleyv1.Reads{Paths: r.record.GetPaths(), Gaps: r.record.GetGaps() | gaps}
	}
}

// addUse records a use, or what stands in for it if there is no room. The stamp is 0 unless the path is used in place.
func (r *Recorder) addUse(name string, uses uint32, stamp uint64) {
	if r.uses[name] != nil {
		r.storeUse(name, uses, stamp)
		return
	}
	folder := path.Dir(name)
	switch {
	case !utf8.ValidString(name) || len(name) > reads.MaxPathBytes: // such inputs always count
	case len(r.uses) > maxNames && r.inputs[name]:
		r.addGaps(reads.OpensUnknown | reads.LookupsUnknown)
	case len(r.uses) > maxNames:
		r.addGaps(reads.LookupsUnknown)
	case uses == reads.Module:
		r.storeUse(name, uses, 0)
	case r.inFolder[folder] < maxNamesInFolder && len(r.uses) < maxNames, r.inputs[name] && (folder == "." || uses != reads.Read):
		r.inFolder[folder]++
		r.storeUse(name, uses, stamp)
	case r.inputs[name] && litter.IsIn(name): // it counts only by its own name
		r.storeUse(name, uses, stamp)
	case r.inputs[name]:
		r.storeUse(folder, reads.Crowded, 0)
	case stamp != 0 && uses == reads.Read:
		r.storeUse(folder, reads.Crowded, reads.Varies)
	default: // any file that appears there may be one that was missed
		r.storeUse(folder, reads.Listed, 0)
	}
}

func (r *Recorder) storeUse(name string, uses uint32, stamp uint64) {
	known := r.uses[name]
	use := &volleyv1.PathUse{Path: name, Uses: uses, Stamp: stamp}
	isListedInPlace := uses == reads.Listed && stamp != 0 && !reads.IsSiblingPattern(name)
	if isListedInPlace && stamp != known.GetStamp() {
		use.EntriesStamp = r.entries.Stamp(provenance.AbsolutePath(r.spec, name))
	}
	sum := reads.CombineUses(known, use)
	if sum != known {
		r.uses[name], r.record = sum, &volleyv1.Reads{Paths: append(r.record.GetPaths(), sum), Gaps: r.record.GetGaps()}
	}
}

func (r *Recorder) addWritten(name string) {
	if len(r.written) < maxWritten {
		r.written[name] = true
	}
	if r.uses[name] != nil {
		r.storeUse(name, reads.Written, 0)
	}
}

// isLeftOut reports whether a path counts with a folder above it or with a record, or is Volley's or Python's own.
func (r *Recorder) isLeftOut(name string) bool {
	if r.inputs[name] {
		return false
	}
	if r.IsRecordData != nil && r.IsRecordData(provenance.AbsolutePath(r.spec, name)) {
		return true
	}
	for at := name; at != path.Dir(at); at = path.Dir(at) {
		base := path.Base(at)
		if r.covered[at] && at != name || base == "__pycache__" || base == ".git" || strings.HasPrefix(base, ".volley") {
			return true
		}
	}
	return false
}

// addUseInPlace records what Python has done outside a task's own directory, unless the job has made that path.
func (r *Recorder) addUseInPlace(name string, uses uint32, stamp uint64) {
	known := r.uses[name]
	if known.GetStamp() == stamp && known.GetUses()&uses == reads.Read {
		return
	}
	abs := provenance.AbsolutePath(r.spec, name)
	info, err := r.Rights.Stat(abs)
	isOwn := r.written[name]
	switch {
	case uses == reads.Missed:
		isOwn = isOwn || err == nil
	case err != nil:
		isOwn = true // a temporary file
	case info.IsDir():
		isOwn = r.hasChanged(info)
	case known.GetUses()&reads.Read == 0 && r.hasChanged(info): // compiled code may have made it
		r.Rights.Try(func() {
			state := provenance.Observe(context.Background(), abs, []string{abs}, 1, func(string, fs.FileInfo) bool { return false })
			isOwn = isOwn || state.CreatedAt >= r.beganAt.UnixMilli()
		})
	}
	switch {
	case !isOwn:
		r.addUse(name, uses, stamp)
	case r.inputs[name] || known != nil || uses == reads.Listed && !path.IsAbs(name):
		r.addUse(name, uses|reads.Written, 0)
	}
}

// addOpenInPlace records a file of the workdir that is no input, and that some process has opened to read or to write.
func (r *Recorder) addOpenInPlace(name string, uses uint32) {
	if strings.HasPrefix(path.Base(name), ".") {
		return // of git or an editor
	}
	info, err := r.Rights.Stat(provenance.AbsolutePath(r.spec, name))
	switch {
	case err != nil || r.hasChanged(info):
		if r.uses[name] != nil {
			r.addWritten(name)
		}
	case info.Mode().IsRegular():
		r.addUse(name, uses, reads.StampOf(info.Size(), info.ModTime().UnixNano()))
	}
}

// hasChanged reports whether a file has changed since the job began on this node.
func (r *Recorder) hasChanged(info fs.FileInfo) bool {
	_, changed := environment.FileTimes(info)
	return changed.After(r.beganAt)
}
