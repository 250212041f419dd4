// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxFiles bounds the files that are followed. Half of the room is kept for those that are named like a log.
	maxFiles = 1000
	// idleFactor is how many times as long as a search or a read has taken the next one waits, so that they need
	// a small part of one core.
	idleFactor = 50
	// maxReadPause bounds that wait for reads.
	maxReadPause = 2 * time.Second
	// A file that the task has written may seem older than the task by clockTick, and by coarseClockTick where times are
	// rounded or a server's. Copies of inputs are older still.
	clockTick, coarseClockTick = 10 * time.Millisecond, 980 * time.Millisecond
)

// earlierFile is a file as it was before the attempt.
type earlierFile struct {
	info    fs.FileInfo
	content fingerprint
}

// Reader follows the metric files of one attempt.
type Reader struct {
	// Score is that of the job. The values at the step that it chooses survive thinning.
	Score score.Rule

	metric  string
	folders []*Folder
	began   time.Time
	// earlier and files are by absolute path. earlier is nil without NoteEarlierFiles.
	earlier   map[string]earlierFile
	files     map[string]*file
	continues bool

	nextSearch, nextRead time.Time
	// unowned is a file that another task may have written, and hasTooMany says that some were left out.
	unowned    string
	hasTooMany bool
	isFinished bool
	joined     joinedCurves
}

// NewReader returns a reader of the files that change from now on. It does not touch the disk.
func NewReader(metric string, folders ...*Folder) *Reader {
	return &Reader{metric: strings.TrimPrefix(metric, "metrics."), folders: folders, began: time.Now(), files: map[string]*file{}}
}

// NoteEarlierFiles is called before the process starts, if the folders may hold more than inputs. With continues, the
// files are those of the task's earlier attempts, and count. Otherwise only what is added to them does.
func (r *Reader) NoteEarlierFiles(continues bool) {
	r.earlier, r.continues = map[string]earlierFile{}, continues
	for _, d := range r.folders {
		d.Visit(func(root *os.Root) {
			d.search(root, func(name string, info fs.FileInfo) {
				if d.inputAt(name) != nil {
					return
				}
				e := earlierFile{info: info}
				if !continues && (d.IsOwn == nil || d.IsOwn(name)) {
					if f, _, err := openRegular(root, name); err == nil {
						e.content = fingerprintOf(f, info.Size()-tailBytes, info.Size())
						f.Close()
					}
				}
				r.earlier[path.Join(d.Path, name)] = e
			})
		})
	}
}

// Poll reads what is new, as far as that is due.
func (r *Reader) Poll() {
	if began := time.Now(); !began.Before(r.nextSearch) {
		r.findFiles()
		r.nextSearch = began.Add(idleFactor * time.Since(began))
	}
	if began := time.Now(); !began.Before(r.nextRead) {
		r.readFiles(running)
		r.nextRead = began.Add(min(idleFactor*time.Since(began), maxReadPause))
	}
}

// CatchUp reads what is new, due or not.
func (r *Reader) CatchUp() {
	r.findFiles()
	r.readFiles(running)
}

// Finish reads the rest, after the end of a process that has started at began. Later calls read nothing.
func (r *Reader) Finish(began time.Time, hasSucceeded bool) {
	if began.Before(r.began) {
		r.began = began
	}
	r.findFiles()
	end := interrupted
	if hasSucceeded {
		end = succeeded
	}
	r.readFiles(end)
	r.recoverScoreStep(end)
	r.isFinished = true
}

// recoverScoreStep reads those files again that were thinned before the best step was known.
func (r *Reader) recoverScoreStep(end phase) {
	step, best := r.Score.BestStep(r.joined.main)
	if r.isFinished || !r.Score.ChoosesStep() || math.IsNaN(best) {
		return
	}
	needsReading := false
	for _, f := range r.files {
		isInStepWithMain := f.hasMain && !f.mayBeDocument // a document may have one list after another
		if !isInStepWithMain && !f.isGivenUp() && f.mayHaveDropped(step) {
			f.readAgainKeeping(step)
			needsReading = true
		}
	}
	if needsReading {
		r.readFiles(end)
	}
}

func (r *Reader) findFiles() {
	if r.isFinished {
		return
	}
	for _, d := range r.folders {
		d.Visit(func(root *os.Root) {
			d.search(root, func(name string, info fs.FileInfo) { r.considerFile(d, name, info) })
		})
	}
}

// considerFile begins to follow a file if the task has written it.
func (r *Reader) considerFile(d *Folder, name string, info fs.FileInfo) {
	key := path.Join(d.Path, name)
	before, existed := r.earlier[key]
	tick := coarseClockTick
	if d.Input == nil && r.earlier == nil {
		tick = clockTick // only the time tells it from the file of the task before
	}
	switch {
	case r.files[key] != nil:
	case existed && !r.continues && isUnchanged(before.info, info), !existed && info.ModTime().Before(r.began.Add(-tick)):
	case d.IsOwn != nil && !d.IsOwn(name):
		r.unowned = min(cmp.Or(r.unowned, name), name)
	case len(r.files) >= maxFiles, len(r.files) >= maxFiles/2 && !isNamedLikeLog(name):
		r.hasTooMany = true
	default:
		f := &file{curves: newCurves(r.metric, name), folder: d, name: name, format: formatOf(name), info: info, foreign: before.content, isRestored: existed && r.continues}
		if in := d.inputAt(name); in != nil {
			f.foreign = fingerprint{end: in.GetSize(), digest: in.GetDigest()}
		}
		r.files[key] = f
	}
}

func isNamedLikeLog(name string) bool {
	return formatOf(name) != csvFormat && formatOf(name) != jsonLinesFormat || logName.MatchString(name)
}

func (r *Reader) readFiles(at phase) {
	if r.isFinished || len(r.files) == 0 {
		return
	}
	hasChanged := false
	for _, d := range r.folders {
		d.Visit(func(root *os.Root) {
			for key, f := range r.files {
				switch {
				case f.folder != d:
				case d.IsOwn != nil && !d.IsOwn(f.name): // another task has come
					delete(r.files, key)
					r.unowned, hasChanged = f.name, true
				default:
					hasChanged = f.readNew(root, at) || hasChanged
				}
			}
		})
	}
	if hasChanged {
		r.dropRotatedStates()
		r.joined = joinCurves(r.filesByAge())
	}
}

// filesByAge has the oldest first, and checkpoint-9 before a checkpoint-10 of the same time.
func (r *Reader) filesByAge() []*file {
	return slices.SortedFunc(maps.Values(r.files), func(a, b *file) int {
		return cmp.Or(a.info.ModTime().Compare(b.info.ModTime()), len(a.name)-len(b.name), cmp.Compare(a.name, b.name))
	})
}

// dropRotatedStates forgets the removed states of a Trainer, whose newer states repeat all values.
func (r *Reader) dropRotatedStates() {
	hasNewer := false
	for _, f := range slices.Backward(r.filesByAge()) {
		if f.format != trainerStateFormat {
			continue
		}
		if hasNewer && f.isRemoved {
			delete(r.files, path.Join(f.folder.Path, f.name))
		}
		hasNewer = hasNewer || len(f.list) > 0
	}
}

// Series returns the job's metric, if it was found, and up to metrichistory.MaxMetrics others. None is empty, and none
// changes later.
func (r *Reader) Series() []*volleyv1.MetricSeries { return r.joined.series }

// MainSeries returns the job's metric; nil: no file has it.
func (r *Reader) MainSeries() *volleyv1.MetricSeries { return r.joined.main }

// Remark says, after Finish, why the job's metric is missing or in doubt; nil: there is nothing to say.
func (r *Reader) Remark() *volleyv1.Finding {
	if problem := r.describeProblem(); problem != "" {
		return metrichistory.FilesFinding(strings.ToValidUTF8(problem, "?"))
	}
	return nil
}

func (r *Reader) describeProblem() string {
	hasMain := r.joined.main != nil
	switch {
	case hasMain && r.joined.doubt != "":
		return r.joined.doubt
	case !hasMain && r.unowned != "":
		return fmt.Sprintf("%s is not read, because other tasks share the workdir: name a log folder with {index} in the command, or leave out workdir", r.unowned)
	case !hasMain && r.hasTooMany:
		return fmt.Sprintf("%s is not in the first %d files that may have metrics, and no more are read", r.metric, len(r.files))
	}
	for _, f := range r.filesByAge() {
		switch isState := f.format == trainerStateFormat; {
		case f.isGivenUp() && (isState || f.hasSteps && !hasMain):
			return fmt.Sprintf("%s is too large to be searched for %s, and the files have %s", f.name, r.metric, r.joined.listNames())
		case f.hasNonNumber:
			return fmt.Sprintf("%s has values of %s that are not plain numbers, and these are left out", f.name, r.metric)
		case f.isDamaged && (f.hasMain || isState || len(r.joined.names) == 0 && f.format == eventsFormat):
			return f.name + " is damaged, and some of its values are left out"
		}
	}
	if !hasMain && len(r.joined.names) > 0 {
		return fmt.Sprintf("there is no %s, only %s", r.metric, r.joined.listNames())
	}
	return ""
}
