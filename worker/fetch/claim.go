// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"errors"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

// The files that a task has released are removed when they are this many, or have this many bytes, or its claim
// ends. To update the sets and wake a thread for each would take longer than the removal.
const (
	maxReleasedFiles = 64
	maxReleasedBytes = 4 << 20
)

// ErrStopped is the error of an Await that was given up.
var ErrStopped = errors.New("stopped while its objects were fetched")

// Claim is the records of one task.
type Claim struct {
	job *Job
	// Guarded by Store.mu.
	records sharding.Set
	missing sharding.Set // of records, those to be fetched ahead
	// process numbers the process for which Await gets files, among all of the store; 0: it has got none yet.
	process uint64
	// released are done, and still among records.
	released      []uint64
	releasedBytes int64
}

// NextProcess says that the process which has got files so far has ended. Await then fetches those again that it
// has changed, removed or written beside, as it does after the processes of other claims.
func (c *Claim) NextProcess() {
	c.job.store.mu.Lock()
	defer c.job.store.mu.Unlock()
	c.process = 0
}

// discardChanged discards the files of some records that earlier processes have changed.
func (c *Claim) discardChanged(records []sharding.Run) {
	j, s := c.job, c.job.store
	var used []*file
	s.mu.Lock()
	for _, run := range records {
		for record := run.First; record < run.End(); record++ {
			f := j.files[record]
			if f != nil && f.isDone() && f.err == nil && f.usedBy != 0 && f.usedBy != c.process {
				used = append(used, f)
			}
		}
	}
	s.mu.Unlock()
	for _, f := range slices.DeleteFunc(used, func(f *file) bool { return !f.hasChanged() }) {
		s.mu.Lock()
		if j.files[f.record] == f {
			j.discard(f)
		}
		s.mu.Unlock()
	}
}

// Await blocks until the files of some of the claim's records are there, or stop is closed. It calls fail for
// each object of a record that cannot be had any more, in order. Any other error ends it.
func (c *Claim) Await(records []sharding.Run, stop <-chan struct{}, fail func(record uint64, err error)) error {
	s := c.job.store
	records = c.job.source.filesOf(records)
	c.discardChanged(records)
	var files []*file
	s.mu.Lock()
	if s.closed || !slices.Contains(s.jobs, c.job) {
		s.mu.Unlock()
		return ErrStopped
	}
	if c.process == 0 {
		s.processes++
		c.process = s.processes
	}
	for _, run := range records {
		if slices.ContainsFunc(c.released, func(record uint64) bool { return run.First <= record && record < run.End() }) {
			c.discardReleased()
		}
		c.records.AddRange(run.First, run.Count)
		c.missing.RemoveRange(run.First, run.Count)
		for record := run.First; record < run.End(); record++ {
			f := c.job.need(record)
			f.usedBy, files = c.process, append(files, f)
		}
	}
	s.startDownloads()
	s.mu.Unlock()
	for _, f := range files {
		select {
		case <-f.done:
		case <-stop:
			return ErrStopped
		}
		if ObjectError(f.err) != nil {
			fail(f.record/c.job.source.FilesPerRecord, f.err)
		} else if f.err != nil {
			return f.err
		} else if err := f.moveParkedToPath(); err != nil {
			return err
		}
	}
	return nil
}

// Release gives up a record that the task has done.
func (c *Claim) Release(record uint64) {
	c.job.store.mu.Lock()
	defer c.job.store.mu.Unlock()
	c.job.streaming = true
	for i := range c.job.source.FilesPerRecord {
		number := record*c.job.source.FilesPerRecord + i
		c.released = append(c.released, number)
		if f := c.job.files[number]; f != nil {
			c.releasedBytes += f.object.Size
		}
	}
	if len(c.released) >= maxReleasedFiles || c.releasedBytes >= maxReleasedBytes {
		c.discardReleased()
	}
}

// discardReleased has the files of the released records removed. The caller holds Store.mu.
func (c *Claim) discardReleased() {
	var released sharding.Set
	for _, record := range c.released {
		released.Add(record)
	}
	c.released, c.releasedBytes = c.released[:0], 0
	c.records.Subtract(&released)
	c.missing.Subtract(&released)
	c.job.discardUnwanted(&released)
	c.job.store.startRemoval()
	c.job.store.startDownloads()
}

// TakeLostOutput returns, once for each job, the name of a file that was removed because a task has written it
// beside its input, and else "". It is called when the task needs its files no more.
//
// Only the removal of a file looks into its directory, which is too late for a job of one task. So the first
// call has one file removed now, and waits for that.
func (c *Claim) TakeLostOutput() string {
	j := c.job
	if !j.awaitedRemoval.Swap(true) {
		c.removeFirstFile()
	}
	if name := j.lostOutput.Load(); name != nil && !j.toldLostOutput.Swap(true) {
		return *name
	}
	return ""
}

// removeFirstFile releases the first record, and waits until the files that nobody wants are gone.
func (c *Claim) removeFirstFile() {
	j, s := c.job, c.job.store
	var gone []chan struct{}
	s.mu.Lock()
	if record, ok := c.records.Min(); ok {
		c.released = append(c.released, record)
		c.discardReleased()
	}
	for _, f := range j.leaving {
		if f.isDone() {
			gone = append(gone, f.gone)
		}
	}
	s.startRemoval()
	s.mu.Unlock()
	for _, removal := range gone {
		<-removal
	}
}

// Close gives up all records.
func (c *Claim) Close() {
	j := c.job
	j.store.mu.Lock()
	defer j.store.mu.Unlock()
	j.claims = slices.DeleteFunc(j.claims, func(other *Claim) bool { return other == c })
	c.set(nil)
}

// set replaces the records. The caller holds Store.mu.
func (c *Claim) set(records []sharding.Run) {
	before := c.records
	c.records, c.missing, c.released, c.releasedBytes = sharding.Set{}, sharding.Set{}, nil, 0
	for _, run := range records {
		c.records.AddRange(run.First, run.Count)
		c.missing.AddRange(run.First, run.Count)
	}
	c.missing.Subtract(&c.job.present)
	before.Subtract(&c.records)
	c.job.discardUnwanted(&before)
	c.job.store.startRemoval()
	c.job.store.startDownloads()
}
