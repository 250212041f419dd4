// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/stage"
)

// Source is where the objects of a job come from.
type Source struct {
	// FilesPerRecord is how many files each record has; 0: one. Below, and in Job.Path, a record's files have the
	// numbers from its own times that.
	FilesPerRecord uint64
	// Object returns the object of a file. It must not block. Without a URL there is nothing to fetch.
	Object func(number uint64) remote.Object
	// WriteFile writes the content to an empty file. An *OwnError fails only the file's record.
	WriteFile func(ctx context.Context, number uint64, out *os.File) error
	// Without WriteFile, Download is remote.Download with the job's credentials, or WriteCopy replaces that.
	Download  func(ctx context.Context, o remote.Object, w io.Writer) error
	WriteCopy func(ctx context.Context, number uint64, w io.Writer) error
	// HasWebFiles: sizes are guesses. And downloads may wait for hours, so the job never gets the turns of all.
	HasWebFiles bool
}

// OwnError is an error that concerns one file only.
type OwnError struct{ Err error }

func (e *OwnError) Error() string { return e.Err.Error() }

func (s *Source) writeFile(ctx context.Context, number uint64, o remote.Object, out *os.File) error {
	switch {
	case s.WriteFile != nil:
		return s.WriteFile(ctx, number, out)
	case s.WriteCopy != nil:
		return s.WriteCopy(ctx, number, out)
	}
	return s.Download(ctx, o, out)
}

// filesOf returns the numbers of the files of some records.
func (s *Source) filesOf(records []sharding.Run) []sharding.Run {
	if s.FilesPerRecord == 1 {
		return records
	}
	files := make([]sharding.Run, len(records))
	for i, run := range records {
		files[i] = sharding.Run{First: run.First * s.FilesPerRecord, Count: run.Count * s.FilesPerRecord}
	}
	return files
}

// Job has the files of one job. Unexported code takes each file for a record of its own, by its number.
// Store.mu guards the fields that change, and is held for unexported methods.
type Job struct {
	store  *Store
	number uint64
	dir    string
	key    *nameKey
	source Source

	spareDirs spareDirs // has its own lock
	// lostOutput is the name of a file that a task has written beside its input, and that was removed with it.
	lostOutput atomic.Pointer[string]
	// For Claim.TakeLostOutput: it has waited for a removal, and it has returned the name.
	awaitedRemoval, toldLostOutput atomic.Bool

	claims   []*Claim         // of running tasks, the one that was served longest ago first
	expected Claim            // the records of tasks that have not started
	files    map[uint64]*file // by record: waiting, on their way or here
	present  sharding.Set     // the keys of files
	needed   []*file          // that tasks wait for, in order; some may have been discarded
	leaving  map[uint64]*file // by record: begun, discarded and not removed yet
	// failing: the last download failed for a reason that is not its object's. Nothing is fetched ahead
	// until one succeeds.
	failing bool
	// ahead counts its files that no task needs yet, and downloads those that are on their way.
	ahead, downloads int
	// streaming: a task has released records, so its program has loaded. hasEnoughAhead sets paused.
	streaming, paused bool
}

// streamingAhead is how many files are fetched ahead for each running task of a streaming job. While the program
// loads, the CPUs are idle and more is better. Afterwards a file far ahead only costs more: see file.parked.
const streamingAhead = 128

// Path is where a file is after Claim.Await.
func (j *Job) Path(number uint64) string {
	return j.key.locate(j.dir, j.number, number, j.source.Object(number).URL).path()
}

// Claim keeps the files of a task's records, and has them fetched ahead of use. The caller closes it.
func (j *Job) Claim(records []sharding.Run) *Claim {
	j.store.mu.Lock()
	defer j.store.mu.Unlock()
	c := &Claim{job: j}
	j.claims = append(j.claims, c)
	c.set(j.source.filesOf(records))
	return c
}

// Expect names the records of the tasks that start next, in place of those of the last call. A task that
// starts must claim its records before they are left out here.
func (j *Job) Expect(records []sharding.Run) {
	j.store.mu.Lock()
	defer j.store.mu.Unlock()
	j.expected.set(j.source.filesOf(records))
}

// RemoveUnclaimed removes, in the background, what an earlier agent has left for records that nobody has claimed.
// The tasks that were adopted from it must claim theirs first.
func (j *Job) RemoveUnclaimed() {
	j.store.mu.Lock()
	defer j.store.mu.Unlock()
	var all sharding.Set
	all.Union(&j.present)
	j.discardUnwanted(&all)
	j.store.startRemoval()
}

// inheritFiles makes files of the directories that an earlier agent has left, so that they are removed like
// others. What no task can be using, such as a parked file, it removes at once. It is called before j is shared.
func (j *Job) inheritFiles() error {
	entries, err := os.ReadDir(j.dir)
	for _, e := range entries {
		path := j.dir + "/" + e.Name()
		number, _, _ := strings.Cut(e.Name(), "-")
		record, parseErr := strconv.ParseUint(number, 10, 64)
		if parseErr != nil || path != j.key.locate(j.dir, j.number, record, "").dir {
			err = errors.Join(err, stage.RemoveAll(path))
			continue
		}
		f := j.addFile(record, j.source.Object(record))
		f.at.dir, f.inherited = path, true
		f.begin()
		close(f.done)
	}
	return err
}

// Close removes all files of the job, also those that an earlier agent has left.
func (j *Job) Close() error {
	s := j.store
	s.jobDirs.Lock()
	defer s.jobDirs.Unlock()
	s.mu.Lock()
	s.jobs = slices.DeleteFunc(s.jobs, func(other *Job) bool { return other == j })
	isBack := slices.ContainsFunc(s.jobs, func(other *Job) bool { return other.number == j.number })
	j.cancelDownloads()
	var gone []chan struct{}
	for _, f := range j.files {
		j.discard(f)
	}
	for _, f := range j.leaving {
		gone = append(gone, f.gone)
	}
	s.startRemoval()
	s.startDownloads()
	s.mu.Unlock()
	for _, c := range gone {
		<-c
	}
	if isBack {
		return nil
	}
	return stage.RemoveAll(j.dir)
}

// cancelDownloads ends those that run or wait.
func (j *Job) cancelDownloads() {
	for _, f := range j.files {
		if f.ctx != nil {
			f.cancel()
		} else if !f.isDone() {
			f.err = ErrStopped
			close(f.done)
		}
	}
}

func (j *Job) addFile(record uint64, o remote.Object) *file {
	f := &file{job: j, record: record, object: o, done: make(chan struct{})}
	if old := j.leaving[record]; old != nil {
		f.after = old.gone
		j.store.startRemoval()
	}
	j.files[record] = f
	j.present.Add(record)
	return f
}

// need returns the file of a record, which is fetched before those that nobody waits for.
func (j *Job) need(record uint64) *file {
	f := j.files[record]
	if f != nil && (f.inherited || f.err != nil && ObjectError(f.err) == nil) { // the cause of the error may be gone
		j.discard(f)
		f = nil
	}
	if f == nil {
		f = j.addFile(record, j.source.Object(record))
		j.needed = append(j.needed, f)
	}
	j.store.releaseAhead(f)
	return f
}

func (j *Job) nextNeeded() *file {
	for len(j.needed) > 0 {
		f := j.needed[0]
		j.needed[0], j.needed = nil, j.needed[1:]
		if !f.isDone() {
			return f
		}
	}
	return nil
}

// nextAhead returns the next file of a running task, or else of one that has not started, if it is within
// the limits.
func (j *Job) nextAhead() *file {
	if j.failing {
		return nil
	}
	c := &j.expected
	i := slices.IndexFunc(j.claims, func(c *Claim) bool { return !c.missing.Empty() })
	if i >= 0 {
		c = j.claims[i]
		j.claims = append(slices.Delete(j.claims, i, i+1), c)
	} else if j.hasEnoughAhead() {
		return nil
	}
	for {
		record, ok := c.missing.Min()
		switch {
		case !ok && i >= 0:
			return j.nextAhead()
		case !ok:
			return nil
		case j.files[record] != nil:
			c.missing.Remove(record)
			continue
		}
		o := j.source.Object(record)
		if !j.store.reserveAhead(o.Size) {
			return nil
		}
		c.missing.Remove(record)
		f := j.addFile(record, o)
		f.ahead, f.parked = true, j.ahead >= 2*j.aheadWhenStreaming()
		j.ahead++
		return f
	}
}

func (j *Job) aheadWhenStreaming() int { return streamingAhead * max(1, len(j.claims)) }

// hasEnoughAhead reports whether the files of tasks that have not started can wait. They then wait until half are
// used, since downloads are cheaper many at a time.
func (j *Job) hasEnoughAhead() bool {
	most := j.aheadWhenStreaming()
	j.paused = j.streaming && (j.ahead >= most || j.paused && j.ahead > most/2)
	return j.paused
}

func (j *Job) finishDownload(f *file, err error) {
	j.downloads--
	if j.source.HasWebFiles && f.stored != nil {
		j.store.setSize(f, f.stored.Size())
	}
	f.err = err
	close(f.done)
	if f.gone != nil {
		j.store.remove(f)
		j.store.startRemoval()
		return
	}
	j.failing = err != nil && ObjectError(err) == nil
}

// discardUnwanted discards the files of those records that nobody claims or expects.
func (j *Job) discardUnwanted(records *sharding.Set) {
	records.Intersect(&j.present)
	for record := range records.All() {
		if !j.expected.records.Contains(record) && !slices.ContainsFunc(j.claims, func(c *Claim) bool { return c.records.Contains(record) }) {
			j.discard(j.files[record])
		}
	}
}

func (j *Job) discard(f *file) {
	delete(j.files, f.record)
	j.present.Remove(f.record)
	j.store.releaseAhead(f)
	if f.ctx == nil {
		if !f.isDone() {
			f.err = ErrStopped
			close(f.done)
		}
		return
	}
	f.gone = make(chan struct{})
	j.leaving[f.record] = f
	if f.isDone() {
		j.store.remove(f)
	} else {
		f.cancel() // finishDownload has it removed
	}
}

func (j *Job) finishRemoval(f *file) {
	close(f.gone)
	if j.leaving[f.record] == f {
		delete(j.leaving, f.record)
	}
}

// ObjectError returns the cause of err if that concerns one object only, so that other records can be done,
// and else nil.
func ObjectError(err error) error {
	if own, ok := errors.AsType[*OwnError](err); ok {
		return own
	}
	return remote.FindObjectError(err)
}

// Dir returns the directory that has all its files.
func (j *Job) Dir() string { return j.dir }
