// SPDX-License-Identifier: Apache-2.0

package output

import (
	"cmp"
	"slices"
	"sort"

	"github.com/volley-batch/volley/sharding"
)

// catalog is the index in memory: where the output of each ended attempt is, and how much of it each
// segment holds.
type catalog struct {
	jobs     map[uint64]*jobIndex
	segments map[uint32]*segment
	// lastRemoved is the largest job that was removed.
	lastRemoved uint64
}

func newCatalog() catalog {
	return catalog{jobs: make(map[uint64]*jobIndex), segments: make(map[uint32]*segment)}
}

// apply adds one record of the index to the catalog.
func (c *catalog) apply(r *record) {
	switch r.kind {
	case kindOutput:
		c.ensureJob(r.job).add(r.entry)
		c.ensureSegment(r.entry.segment).entries++
	case kindSilent:
		c.ensureJob(r.job).addSilent(r.attempt, r.first, r.count)
	case kindRemoved:
		c.forgetJob(r.job)
	}
}

func (c *catalog) ensureJob(id uint64) *jobIndex {
	j := c.jobs[id]
	if j == nil {
		j = &jobIndex{}
		c.jobs[id] = j
	}
	return j
}

func (c *catalog) ensureSegment(id uint32) *segment {
	seg := c.segments[id]
	if seg == nil {
		seg = &segment{}
		c.segments[id] = seg
	}
	return seg
}

// forgetJob drops a job from memory and returns the segments that became empty.
func (c *catalog) forgetJob(id uint64) (empty []uint32) {
	j := c.jobs[id]
	if j == nil {
		return nil
	}
	for e := range j.entries.valuesFrom(0) {
		seg := c.segments[e.segment]
		if seg.entries--; seg.entries == 0 && !seg.current {
			empty = append(empty, e.segment)
		}
	}
	delete(c.jobs, id)
	c.lastRemoved = max(c.lastRemoved, id)
	return empty
}

// entry locates an attempt's output in a segment: 32 bytes, one list per job.
type entry struct {
	index   uint64
	attempt uint32
	segment uint32
	off     [2]uint32
	length  [2]uint32
}

func (e *entry) compare(o *entry) int {
	if c := cmp.Compare(e.index, o.index); c != 0 {
		return c
	}
	return cmp.Compare(e.attempt, o.attempt)
}

// maxUnsorted bounds the entries that a lookup scans linearly.
const maxUnsorted = 1024

// jobIndex locates the output of each attempt of one job.
type jobIndex struct {
	// entries[:sorted] is ordered by index and attempt, the rest by time of ending. Lookups sort, not
	// End, so jobs whose output nobody reads cost nothing.
	entries entryList
	sorted  int
	// silent is ordered by attempt. A map would be most of the memory of a job with one task.
	silent []silentTasks
}

// silentTasks are the tasks of which one attempt has written nothing.
type silentTasks struct {
	attempt uint32
	indexes sharding.Set
}

// findSilent returns the position of an attempt in silent, or where it belongs.
func (j *jobIndex) findSilent(attempt uint32) (at int, found bool) {
	return sort.Find(len(j.silent), func(i int) int { return cmp.Compare(attempt, j.silent[i].attempt) })
}

func (j *jobIndex) add(e entry) {
	if n := j.entries.length; n == j.sorted && (n == 0 || j.entries.at(n-1).compare(&e) <= 0) {
		j.sorted++
	}
	j.entries.add(e)
}

func (j *jobIndex) addSilent(attempt uint32, first, count uint64) {
	at, found := j.findSilent(attempt)
	if !found {
		j.silent = slices.Insert(j.silent, at, silentTasks{attempt: attempt})
	}
	j.silent[at].indexes.AddRange(first, count)
}

// recordCount is about how many records of the index file describe the job.
func (j *jobIndex) recordCount() int {
	n := j.entries.length
	for i := range j.silent {
		n += j.silent[i].indexes.Runs()
	}
	return n
}

// find returns where an attempt's output is. If the attempt ran twice, because the worker handed it back
// unfinished and got it again, the last run that wrote something counts.
func (j *jobIndex) find(index uint64, attempt uint32) (e entry, silent, ok bool) {
	if j.entries.length-j.sorted > maxUnsorted {
		j.mergeTail()
	}
	for i := j.entries.length - 1; i >= j.sorted; i-- {
		if e := j.entries.at(i); e.index == index && e.attempt == attempt {
			return *e, false, true
		}
	}
	key := entry{index: index, attempt: attempt}
	// The first that is greater; the one before it is the last equal one.
	at := sort.Search(j.sorted, func(i int) bool { return j.entries.at(i).compare(&key) > 0 })
	if at > 0 && j.entries.at(at-1).compare(&key) == 0 {
		return *j.entries.at(at - 1), false, true
	}
	if at, found := j.findSilent(attempt); found && j.silent[at].indexes.Contains(index) {
		return entry{}, true, true
	}
	return entry{}, false, false
}

// mergeTail merges the unsorted entries into the sorted ones, from behind. Attempts end nearly in
// order, so this costs the length of the tail and not of the job.
func (j *jobIndex) mergeTail() {
	rest := slices.AppendSeq(make([]entry, 0, j.entries.length-j.sorted), j.entries.valuesFrom(j.sorted))
	// The sort is stable and the tail wins ties, so the later run of an attempt comes last.
	slices.SortStableFunc(rest, func(a, b entry) int { return a.compare(&b) })
	from := j.sorted - 1
	to := j.entries.length - 1
	for r := len(rest) - 1; r >= 0; to-- {
		if from >= 0 && j.entries.at(from).compare(&rest[r]) > 0 {
			*j.entries.at(to) = *j.entries.at(from)
			from--
			continue
		}
		*j.entries.at(to) = rest[r]
		r--
	}
	j.sorted = j.entries.length
}

// ends is where the attempt's part of either file ends.
func (e *entry) ends() [2]int64 {
	return [2]int64{int64(e.off[0]) + int64(e.length[0]), int64(e.off[1]) + int64(e.length[1])}
}

func maxEnds(a, b [2]int64) [2]int64 { return [2]int64{max(a[0], b[0]), max(a[1], b[1])} }
