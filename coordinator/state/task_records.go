// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// taskRecords has the records of a job's tasks that have started or reuse a result. Job embeds it,
// and writes to it through writableRecord.
type taskRecords struct {
	// chunks are keyed by index >> chunkBits, and exist only where a task has a record.
	chunks map[uint64]*chunk
	// reasons are the distinct texts that records refer to; [0] is empty. reasonIdx is the index of those
	// after the first fewReasons.
	reasons   []reason
	reasonIdx map[reason]uint16
	// findings are those that reasons refer to.
	findings            findingTable
	reasonsWithFindings int
	// origins says where reused results come from, ascending. It does not change after the submit.
	origins []originRun
}

type reason struct {
	status, detail string
	findings       findingRefs
}

func (r reason) isOfReusedResult() bool { return strings.HasPrefix(r.status, reasonReused) }

// remarks is the detail as the worker has reported it.
func (r reason) remarks() string {
	if r.isOfReusedResult() {
		_, r.detail = legacy.SplitReusedReason(r.detail)
	}
	return r.detail
}

// recordOf returns the task's record for reading; the zero record if it has none.
func (t *taskRecords) recordOf(i uint64) (*chunk, record) {
	if c := t.chunks[i>>chunkBits]; c != nil {
		return c, c.recs[i&(chunkLen-1)]
	}
	return nil, record{}
}

// attemptOf is the number of the task's last attempt, 0 if none was made.
func (t *taskRecords) attemptOf(i uint64) uint16 {
	if c := t.chunks[i>>chunkBits]; c != nil {
		return c.recs[i&(chunkLen-1)].attempt
	}
	return 0
}

// metricOf is the value of the job's metric that task i has reported; NaN: none.
func (t *taskRecords) metricOf(i uint64) float64 {
	if c := t.chunks[i>>chunkBits]; c != nil && c.metric != nil {
		return c.metric[i&(chunkLen-1)]
	}
	return math.NaN()
}

// allAtAttempt says whether the next attempt of every task of the set is the given one. Its cost
// depends on the number of records.
func (t *taskRecords) allAtAttempt(set *sharding.Set, attempt uint32) bool {
	if attempt != 1 && set.Len() > uint64(len(t.chunks))*chunkLen {
		return false // more than ever ran
	}
	at := func(first, end uint64) bool {
		for i := first; i < end; i++ {
			if uint32(t.attemptOf(i))+1 != attempt {
				return false
			}
		}
		return true
	}
	for r := range set.Ranges() {
		if (r.Count>>chunkBits)+1 > uint64(len(t.chunks)) { // the run spans more chunks than exist: walk those
			for base := range t.chunks {
				first, end := base<<chunkBits, (base+1)<<chunkBits
				if !at(max(first, r.First), min(end, r.End())) {
					return false
				}
			}
			if attempt == 1 {
				continue
			}
		}
		for i := r.First; i < r.End(); {
			end := min((i|(chunkLen-1))+1, r.End())
			if t.chunks[i>>chunkBits] == nil && attempt != 1 || t.chunks[i>>chunkBits] != nil && !at(i, end) {
				return false
			}
			i = end
		}
	}
	return true
}

// taskSucceeded says whether task i has succeeded.
func (t *taskRecords) taskSucceeded(i uint64) bool {
	_, r := t.recordOf(i)
	return r.phase() == phaseSucceeded || r.phase() == phaseReused
}

// TaskDuration is how long task i took, in microseconds. ok is false unless it has run and succeeded.
func (t *taskRecords) TaskDuration(i uint64) (us uint64, ok bool) {
	_, r := t.recordOf(i)
	return unpackDuration(r.duration), r.phase() == phaseSucceeded
}

// maxReasons bounds the table of different reasons; the last entry stands for
// all that came later. A job whose every task fails with a text of its own
// must not grow the state without bound.
const maxReasons = 4096

// fewReasons is how many reasons are searched without an index.
const fewReasons = 4

const tooManyReasons = "more than 4,095 different reasons in this job: see the task's log"

// internReason returns the index of a reason without findings.
func (t *taskRecords) internReason(status, detail string) uint16 {
	r := reason{status: status, detail: detail}
	if i, ok := t.findReason(r); ok {
		return i
	}
	if plain := len(t.reasons) - t.reasonsWithFindings; plain >= maxReasons-1 {
		r.detail = tooManyReasons
		if i := slices.Index(t.reasons, r); i >= 0 {
			return uint16(i)
		}
		if plain >= maxReasons+64 {
			return t.lastPlainReason()
		}
	}
	return t.appendReason(r)
}

func (t *taskRecords) lastPlainReason() uint16 {
	i := len(t.reasons) - 1
	for i > 0 && t.reasons[i].findings != "" {
		i--
	}
	return uint16(i)
}

func (t *taskRecords) findReason(r reason) (uint16, bool) {
	// Nearly all attempts end for one of a job's first reasons. Hashing theirs was a fifth of the
	// cost of a result.
	if i := slices.Index(t.reasons[:min(len(t.reasons), fewReasons)], r); i >= 0 {
		return uint16(i), true
	}
	if len(t.reasons) < fewReasons {
		return 0, false
	}
	if t.reasonIdx == nil {
		t.reasonIdx = make(map[reason]uint16)
		for i, r := range t.reasons {
			t.reasonIdx[r] = uint16(i)
		}
	}
	i, ok := t.reasonIdx[r]
	return i, ok && int(i) < len(t.reasons) && t.reasons[i] == r
}

func (t *taskRecords) appendReason(r reason) uint16 {
	i := uint16(len(t.reasons))
	t.reasons = append(t.reasons, r)
	t.reasonsWithFindings += b2i(r.findings != "")
	if t.reasonIdx != nil {
		t.reasonIdx[r] = i
	}
	return i
}

// AttemptNode says which worker ran an attempt of a task (0: the last one)
// and the attempt's number; ok is false when there was none.
func (t *taskRecords) AttemptNode(i uint64, attempt uint32) (worker uint32, number uint32, ok bool) {
	c, r := t.recordOf(i)
	if c == nil || r.phase() == phaseNone || r.attempt == 0 {
		return 0, 0, false
	}
	if attempt == 0 || uint32(r.attempt) == attempt {
		return r.worker, uint32(r.attempt), true
	}
	for _, h := range c.history[uint16(i&(chunkLen-1))] {
		if uint32(h.attempt) == attempt {
			return h.worker, attempt, true
		}
	}
	return 0, 0, false
}

// countRequeues counts the consecutive attempts before the current one that asked to be requeued.
func (t *taskRecords) countRequeues(c *chunk, k uint16) int {
	n, before := 0, c.history[k]
	for n < len(before) && t.reasons[before[len(before)-1-n].reason].status == reasonRequeued {
		n++
	}
	return n
}

// Requeued reports whether task i waits because its last attempt asked to be requeued.
func (t *taskRecords) Requeued(i uint64) bool {
	_, r := t.recordOf(i)
	return r.phase() == phaseWaiting && t.reasons[r.reason].status == reasonRequeued
}

// requiredCheckpoints returns pairs of index and checkpoint number for a grant: what the next
// attempt of each task must restore. First attempts have none, and cost nothing.
func (t *taskRecords) requiredCheckpoints(set *sharding.Set, attempt uint32) (list []uint64) {
	if attempt <= 1 {
		return nil
	}
	for r := range set.Ranges() {
		for base := r.First >> chunkBits; base<<chunkBits < r.End(); base++ {
			c := t.chunks[base]
			if c == nil || len(c.checkpoints) == 0 {
				continue
			}
			for _, k := range slices.Sorted(maps.Keys(c.checkpoints)) {
				if i := base<<chunkBits + uint64(k); i >= r.First && i < r.End() && !c.checkpoints[k].optional {
					list = append(list, i, c.checkpoints[k].number)
				}
			}
		}
	}
	return list
}

// ProcessOf returns the key of the process that ran the first attempt of task i, since only those are
// fused. false: the task has not ended, or its result is that of a later attempt.
func (t *taskRecords) ProcessOf(i uint64) (ProcessKey, bool) {
	c, r := t.recordOf(i)
	if r.phase() == phaseFailed && r.attempt > 1 {
		if earlier := c.history[uint16(i&(chunkLen-1))]; len(earlier) > 0 {
			r = earlier[0]
		}
	} else if r.phase() != phaseFailed && !t.taskSucceeded(i) {
		return ProcessKey{}, false
	}
	return ProcessKey{r.start(), r.worker, r.duration, r.cpu, r.peakKiB}, r.attempt == 1
}

// RanBy returns the task that produced the reused result of task i; its job may have been purged.
// false: the result is not reused, or an older coordinator did not record its origin.
func (t *taskRecords) RanBy(i uint64) (TaskRef, bool) {
	at := sort.Search(len(t.origins), func(n int) bool { return t.origins[n].first > i }) - 1
	if at < 0 || i-t.origins[at].first >= t.origins[at].count {
		return TaskRef{}, false
	}
	r := t.origins[at]
	return TaskRef{r.job, r.from + i - r.first}, true
}

// ReusedRuns yields the runs of tasks that were given reused results, ascending, each with the task that
// produced its first.
func (t *taskRecords) ReusedRuns() iter.Seq2[sharding.Run, TaskRef] {
	return func(yield func(sharding.Run, TaskRef) bool) {
		for _, r := range t.origins {
			if !yield(sharding.Run{First: r.first, Count: r.count}, TaskRef{r.job, r.from}) {
				return
			}
		}
	}
}

// SuccessStartedAfter is how many milliseconds after the job's submit the successful attempt of task i
// began. false: the task has not succeeded, or reuses a result.
func (t *taskRecords) SuccessStartedAfter(i uint64) (int64, bool) {
	_, r := t.recordOf(i)
	return r.start(), r.phase() == phaseSucceeded
}

// TakenOver reports whether task i reuses a result of another job.
func (t *taskRecords) TakenOver(i uint64) bool {
	_, r := t.recordOf(i)
	return r.phase() == phaseReused
}

// addOrigin records that task i reuses the result of task index of from. Call it with ascending i.
func (t *taskRecords) addOrigin(i uint64, from *Job, index uint64, ranThere bool) {
	made := TaskRef{from.ID, index}
	if !ranThere {
		var ok bool
		if made, ok = from.RanBy(index); !ok {
			return
		}
	}
	if n := len(t.origins); n > 0 {
		l := &t.origins[n-1]
		if l.job == made.Job && l.first+l.count == i && l.from+l.count == made.Index {
			l.count++
			return
		}
	}
	t.origins = append(t.origins, originRun{i, 1, made.Job, made.Index})
}

// StoredOutput returns the location of the task's output in a blob; false: the output is in the
// state, or there is none.
func (t *taskRecords) StoredOutput(i uint64) (StoredOutput, bool) {
	if c := t.chunks[i>>chunkBits]; c != nil {
		at, ok := c.stored[uint16(i&(chunkLen-1))]
		return at, ok
	}
	return StoredOutput{}, false
}

// outputsStoredIn adds the digests of the blobs that have outputs of the job.
func (t *taskRecords) outputsStoredIn(named map[string]bool) {
	for _, c := range t.chunks {
		for _, at := range c.stored {
			named[at.Digest] = true
		}
		for _, m := range c.taskMetrics {
			for _, p := range m.parts {
				if p.Stored.Length > 0 {
					named[p.Stored.Digest] = true
				}
			}
		}
	}
}

// Blocks lists the blocks of neighbouring tasks that have at least one record, in no order. A
// reader of 10^8 tasks takes a few blocks at a time: a single walk would stop the engine for
// seconds.
func (t *taskRecords) Blocks() []uint64 {
	list := make([]uint64, 0, len(t.chunks))
	for base := range t.chunks {
		list = append(list, base)
	}
	return list
}

// Succeeded iterates over the tasks that have succeeded, in order. It
// touches only chunks that have records.
func (t *taskRecords) Succeeded() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, base := range slices.Sorted(maps.Keys(t.chunks)) {
			for k := range t.chunks[base].recs {
				if p := t.chunks[base].recs[k].phase(); p == phaseSucceeded || p == phaseReused {
					if !yield(base<<chunkBits + uint64(k)) {
						return
					}
				}
			}
		}
	}
}

// AddSucceeded adds the tasks of a block that have succeeded to the set, including those with a
// reused result if takenOver is set.
func (t *taskRecords) AddSucceeded(set *sharding.Set, block uint64, takenOver bool) {
	c := t.chunks[block]
	if c == nil {
		return
	}
	for k := range c.recs {
		if p := c.recs[k].phase(); p == phaseSucceeded || p == phaseReused && takenOver {
			set.Add(block<<chunkBits + uint64(k))
		}
	}
}

// TimeOfSucceeded counts the tasks of a block that are in the set and have a result, and sums the times of the attempts
// that gave these.
func (t *taskRecords) TimeOfSucceeded(tasks *sharding.Set, block uint64) (count uint64, sum time.Duration) {
	c := t.chunks[block]
	if c == nil {
		return 0, 0
	}
	for k := range c.recs {
		p := c.recs[k].phase()
		if hasResult := p == phaseSucceeded || p == phaseReused; hasResult && tasks.Contains(block<<chunkBits+uint64(k)) {
			count++
			sum += time.Duration(unpackDuration(c.recs[k].duration)) * time.Microsecond
		}
	}
	return count, sum
}

// RemoveStoppedEarly removes the tasks of a block from the set that the job's stop rule has ended.
func (t *taskRecords) RemoveStoppedEarly(set *sharding.Set, block uint64) {
	if c := t.chunks[block]; c != nil {
		for k, m := range c.taskMetrics {
			if m.stop != nil {
				set.Remove(block<<chunkBits + uint64(k))
			}
		}
	}
}

// AddFailed adds the tasks of a block that have run and failed to the set.
func (t *taskRecords) AddFailed(set *sharding.Set, block uint64) {
	c := t.chunks[block]
	if c == nil {
		return
	}
	for k := range c.recs {
		if c.recs[k].phase() == phaseFailed {
			set.Add(block<<chunkBits + uint64(k))
		}
	}
}

// AddChangedInput adds the tasks of a block that succeeded while an input differed from what was
// submitted: their results are not those of the job's inputs.
func (t *taskRecords) AddChangedInput(set *sharding.Set, block uint64) {
	c := t.chunks[block]
	if c == nil || !t.HasChangedInput() {
		return
	}
	for k := range c.recs {
		if r := &c.recs[k]; r.phase() == phaseSucceeded && t.hasChangedInput(t.reasons[r.reason]) {
			set.Add(block<<chunkBits + uint64(k))
		}
	}
}

// HasChangedInput reports whether AddChangedInput may find any task.
func (t *taskRecords) HasChangedInput() bool {
	return slices.ContainsFunc(t.reasons, t.hasChangedInput)
}

func (t *taskRecords) hasChangedInput(r reason) bool {
	if r.findings == "" {
		return legacy.HasChangedInput(r.detail)
	}
	return t.findings.hasKind(r.findings, finding.InputChanged)
}

// AddEnded adds the tasks of a block to the set that have run to their end or reuse a result.
func (t *taskRecords) AddEnded(set *sharding.Set, block uint64) {
	c := t.chunks[block]
	if c == nil {
		return
	}
	for k := range c.recs {
		if c.recs[k].phase().terminal() {
			set.Add(block<<chunkBits + uint64(k))
		}
	}
}

// AppendRanked appends the tasks of a block that have succeeded with a
// value of the job's metric.
func (t *taskRecords) AppendRanked(list []Best, block uint64) []Best {
	c := t.chunks[block]
	if c == nil {
		return list
	}
	for k, v := range c.metric {
		if p := c.recs[k].phase(); !math.IsNaN(v) && (p == phaseSucceeded || p == phaseReused) {
			list = append(list, Best{OK: true, Stopped: c.taskMetrics[uint16(k)].stop != nil, Index: block<<chunkBits + uint64(k), Value: v})
		}
	}
	return list
}

// Remarks groups the succeeded tasks for which a worker gave a reason, by that reason, most first. Those with
// a reused result count too.
func (t *taskRecords) Remarks() []*volleyv1.FailureGroup {
	return t.editedRemarks(func(remark string, _ bool) string { return remark })
}

// editedRemarks is Remarks with what edit leaves of each.
func (t *taskRecords) editedRemarks(edit func(remark string, isReused bool) string) []*volleyv1.FailureGroup {
	remark := func(r reason) reason {
		isReused := r.isOfReusedResult()
		if isReused {
			r.detail = r.remarks()
			r.status = reasonExited
		}
		r.detail = edit(r.detail, isReused)
		return r
	}
	if !slices.ContainsFunc(t.reasons, func(r reason) bool { return remark(r).detail != "" }) {
		return nil // most jobs: their tasks need not be walked
	}
	remarks := make([]reason, len(t.reasons))
	for i, r := range t.reasons {
		remarks[i] = remark(r)
	}
	list := t.groupByReason(t.Blocks(), remarks, func(r *record) bool {
		return (r.phase() == phaseSucceeded || r.phase() == phaseReused) && remarks[r.reason].detail != ""
	})
	sortGroups(list)
	return list
}

// groupExamples is how many indexes a group names.
const groupExamples = 10

// groupByReason groups the tasks of blocks whose records want accepts by reason and exit code. reasons takes the place of
// t.reasons, and may have one several times.
func (t *taskRecords) groupByReason(blocks []uint64, reasons []reason, want func(*record) bool) []*volleyv1.FailureGroup {
	type key struct{ reason, exit uint16 }
	groups := map[key]*volleyv1.FailureGroup{}
	first, firstOf := make([]uint16, len(reasons)), map[reason]uint16{}
	for i, r := range reasons {
		r.findings = ""
		if _, seen := firstOf[r]; !seen {
			firstOf[r] = uint16(i)
		}
		first[i] = firstOf[r]
	}
	slices.Sort(blocks)
	for _, base := range blocks {
		c := t.chunks[base]
		for k := range c.recs {
			r := &c.recs[k]
			if !want(r) {
				continue
			}
			g := groups[key{first[r.reason], r.exit}]
			if g == nil {
				g = &volleyv1.FailureGroup{StatusReason: reasons[r.reason].status, Reason: reasons[r.reason].detail}
				if r.exit != noExit {
					code := int32(r.exit)
					g.ExitCode = &code
				}
				groups[key{first[r.reason], r.exit}] = g
			}
			g.Count++
			if len(g.Examples) < groupExamples {
				g.Examples = append(g.Examples, base<<chunkBits+uint64(k))
			}
		}
	}
	return slices.Collect(maps.Values(groups))
}

func sortGroups(list []*volleyv1.FailureGroup) {
	slices.SortFunc(list, func(a, b *volleyv1.FailureGroup) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Examples[0], b.Examples[0]))
	})
}

// originRun says where the reused results of consecutive tasks come from: the job that ran them,
// regardless of jobs that reused them in between, and the first index in that job.
type originRun struct{ first, count, job, from uint64 }

// TaskRef names a task.
type TaskRef struct{ Job, Index uint64 }

// packOrigins writes four numbers for each run, as SnapshotJob.taken has them.
func packOrigins(runs []originRun) []uint64 {
	list := make([]uint64, 0, 4*len(runs))
	for _, r := range runs {
		list = append(list, r.first, r.count, r.job, r.from)
	}
	return list
}

func unpackOrigins(numbers []uint64) []originRun {
	var list []originRun
	for ; len(numbers) >= 4; numbers = numbers[4:] {
		list = append(list, originRun{numbers[0], numbers[1], numbers[2], numbers[3]})
	}
	return list
}
