// SPDX-License-Identifier: Apache-2.0

package core

import (
	"cmp"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// leaseNews collects the events of one lease, in the columns of its report, until the next report is cut.
type leaseNews struct {
	report      *volleyv1.LeaseReport
	results     int   // rows of the columns
	bytes       int   // rough size of the encoded report
	lastStart   int64 // Unix ms, of the last row
	hasEnding   bool  // a row has an outcome, an exit code or a reason
	hasUsage    bool  // a row has used memory or CPU time
	hasGPU      bool  // a row has used a GPU
	reasons     map[reasonKey]uint32
	checkpoints []Checkpoint
}

// maxReason bounds a reason, in bytes, so that a task cannot make a report large with it.
const maxReason = 1024

// addResult appends the result of count consecutive indexes. Columns that have been all zero stay
// empty.
func (n *leaseNews) addResult(first, count uint64, r *Result, withMetric bool) {
	rep, rows, more := n.report, n.results, int(count)
	n.results += more
	n.bytes += 20 + len(r.Reason) + len(r.Output) + 8*more
	addRun(&rep.Finished, first, count)
	start := r.StartedAt.UnixMilli()
	micros, cpuMillis := uint64(max(0, r.Duration.Microseconds())), r.CPUMillis
	rep.StartMs = append(rep.StartMs, start-n.lastStart)
	if n.lastStart = start; count == 1 {
		rep.DurationUs = append(rep.DurationUs, micros)
	} else {
		rep.StartMs = appendCopies(rep.StartMs, 0, more-1)
		rep.DurationUs = appendCopies(rep.DurationUs, micros/count, more)
		cpuMillis /= count
	}
	// Columns go in groups, so that one test skips those that stay empty.
	hasEnding := r.Outcome != 0 || r.ExitCode != 0 || r.hasReason()
	n.hasEnding = n.hasEnding || hasEnding
	if n.hasEnding {
		rep.Outcome = appendSparse(rep.Outcome, rows, uint32(r.Outcome), more)
		rep.ExitCode = appendSparse(rep.ExitCode, rows, r.ExitCode, more)
		rep.Reason = appendSparse(rep.Reason, rows, n.reasonNumber(r), more)
	}
	if n.hasUsage = n.hasUsage || r.PeakKiB != 0 || cpuMillis != 0; n.hasUsage {
		rep.PeakKib = appendSparse(rep.PeakKib, rows, r.PeakKiB, more)
		rep.CpuMs = appendSparse(rep.CpuMs, rows, cpuMillis, more)
	}
	if n.hasGPU = n.hasGPU || !r.GPU.isZero(); n.hasGPU {
		rep.GpuPeakMib = appendSparse(rep.GpuPeakMib, rows, r.GPU.PeakMiB, more)
		rep.GpuUtilizationMilli = appendSparse(rep.GpuUtilizationMilli, rows, r.GPU.UtilizationMilli, more)
		rep.GpuSmMilli = appendSparse(rep.GpuSmMilli, rows, r.GPU.SMMilli, more)
		rep.GpuMs = appendSparse(rep.GpuMs, rows, r.GPU.Millis/count, more)
		rep.GpuMj = appendSparse(rep.GpuMj, rows, r.GPU.Millijoules/count, more)
		rep.GpuDramMilli = appendSparse(rep.GpuDramMilli, rows, r.GPU.DRAMMilli, more)
		rep.GpuTensorMilli = appendSparse(rep.GpuTensorMilli, rows, r.GPU.TensorMilli, more)
		rep.GpuFlags = appendSparse(rep.GpuFlags, rows, r.GPU.Flags, more)
	}
	// Not sparse: 0 is a value of a metric.
	if withMetric {
		metric := math.NaN()
		if r.HasMetric {
			metric = r.Metric
		}
		rep.Metric = appendCopies(append(rep.Metric, metric), math.NaN(), more-1)
	}
	if len(r.Output) > 0 || len(rep.Output) > 0 {
		rep.Output = appendCopies(rep.Output, nil, rows-len(rep.Output))
		rep.Output = appendCopies(append(rep.Output, r.Output), nil, more-1)
	}
}

// addPreempted notes a task that has to be queued again.
func (n *leaseNews) addPreempted(t *Task, endedAgo time.Duration, moved bool) {
	rep := n.report
	rep.Preempted = append(rep.Preempted, t.First, t.Count)
	rep.PreemptedAgoMs = append(rep.PreemptedAgoMs, uint64(max(0, endedAgo.Milliseconds())))
	if moved {
		rep.Moved = append(rep.Moved, t.First, t.Count)
	}
}

// addInterrupted notes what a preempted task has used, if that is known.
func (n *leaseNews) addInterrupted(t *Task, r *Result) {
	if r.Duration <= 0 {
		return
	}
	n.bytes += 64
	n.report.Interrupted = append(n.report.Interrupted, &volleyv1.InterruptedAttempt{
		LeaseId: n.report.GetLeaseId(), First: t.First, Count: t.Count,
		StartMs: r.StartedAt.UnixMilli(), DurationUs: uint64(r.Duration.Microseconds()), CpuMs: r.CPUMillis,
		GpuUtilizationMilli: r.GPU.UtilizationMilli, GpuPeakMib: r.GPU.PeakMiB, GpuMj: r.GPU.Millijoules, GpuFlags: r.GPU.Flags,
	})
}

// addPostponed notes a task with OUTCOME_POSTPONED.
func (n *leaseNews) addPostponed(t *Task, r *Result, withMetric bool) {
	rep := n.report
	if r.Unstarted {
		rep.Returned = append(rep.Returned, t.First, t.Count)
	} else {
		n.addResult(t.First, t.Count, r, withMetric)
	}
	if len(rep.Postponed) == 0 || rep.Postponed[len(rep.Postponed)-1].GetPause() != r.Pause {
		rep.Postponed = append(rep.Postponed, &volleyv1.PostponedTasks{Pause: r.Pause})
		n.bytes += 20 + len(r.Pause.GetLimit()) + len(r.Pause.GetKey())
	}
	n.bytes += 16
	addRun(&rep.Postponed[len(rep.Postponed)-1].Runs, t.First, t.Count)
}

// addHistory does nothing for nil.
func (n *leaseNews) addHistory(u *volleyv1.HistoryUpdate) {
	if u != nil {
		n.report.Histories = append(n.report.Histories, u)
		n.bytes += 20 + len(u.GetHistory())
	}
}

// addStageTimes adds the times of a task, which may be nil.
func (n *leaseNews) addStageTimes(more *volleyv1.StageTimes) {
	if more == nil {
		return
	}
	if n.report.StageTimes == nil {
		n.report.StageTimes = &volleyv1.StageTimes{}
	}
	sum := n.report.StageTimes
	sum.ReadingUs += more.GetReadingUs()
	sum.PreparingUs += more.GetPreparingUs()
	sum.ModelUs += more.GetModelUs()
	sum.WritingUs += more.GetWritingUs()
}

func (n *leaseNews) addSharedFiles(uses []*volleyv1.SharedFileUse) {
	for _, use := range uses {
		n.report.SharedFiles = append(n.report.SharedFiles, use)
		n.bytes += 60 + len(use.GetPath()) + len(use.GetHost())
	}
}

// readsPosition counts the entries at the start of a volleyv1.Reads.
type readsPosition struct{ paths, nodeFacts int }

// addReads adds the paths of a record, which may be nil, that come after those reported, and counts them.
func (n *leaseNews) addReads(all *volleyv1.Reads, reported *readsPosition) {
	if all == nil {
		return
	}
	if n.report.Reads == nil {
		n.report.Reads = &volleyv1.Reads{}
	}
	n.report.Reads.Gaps |= all.GetGaps()
	for ; reported.paths < len(all.GetPaths()); reported.paths++ {
		use := all.GetPaths()[reported.paths]
		n.report.Reads.Paths = append(n.report.Reads.Paths, use)
		n.bytes += 20 + len(use.GetPath())
	}
	for ; reported.nodeFacts < len(all.GetNodeFacts()); reported.nodeFacts++ {
		fact := all.GetNodeFacts()[reported.nodeFacts]
		n.report.Reads.NodeFacts = append(n.report.Reads.NodeFacts, fact)
		n.bytes += 40 + len(fact.GetName()) + len(fact.GetValue()) + len(fact.GetText())
	}
}

// addCheckpoint adds a checkpoint, replacing an earlier one of the same task.
func (n *leaseNews) addCheckpoint(c Checkpoint) {
	n.bytes += 28
	n.addHistory(c.History)
	if i := slices.IndexFunc(n.checkpoints, func(o Checkpoint) bool { return o.Index == c.Index }); i >= 0 {
		n.checkpoints[i] = c
		return
	}
	n.checkpoints = append(n.checkpoints, c)
}

// reasonKey is equal for results that share an element of LeaseReport.reasons.
type reasonKey struct{ text, encodedFindings string }

// noFindings tells a coordinator that it need not read a reason. It is never changed.
var noFindings = &volleyv1.ReasonFindings{}

// reasonNumber returns the value that stands for the reason and the findings of r in the reason column.
func (n *leaseNews) reasonNumber(r *Result) uint32 {
	if !r.hasReason() {
		return 0
	}
	key := reasonKey{text: text.Clip(r.Reason, maxReason)}
	findings := noFindings
	if len(r.Findings) > 0 {
		findings = &volleyv1.ReasonFindings{Findings: r.Findings}
		encoded, err := proto.Marshal(findings)
		if err != nil { // a text is not UTF-8, for which the whole report would be lost
			findings = noFindings
		}
		key.encodedFindings = string(encoded)
	}
	if i, ok := n.reasons[key]; ok {
		return i
	}
	if n.reasons == nil {
		n.reasons = make(map[reasonKey]uint32)
	}
	n.bytes += len(key.encodedFindings)
	n.report.Reasons = append(n.report.Reasons, key.text)
	n.report.ReasonFindings = append(n.report.ReasonFindings, findings)
	n.reasons[key] = uint32(len(n.report.Reasons))
	return n.reasons[key]
}

// seal completes the report: nothing is added afterwards.
func (n *leaseNews) seal() {
	rep := n.report
	if len(rep.Started) > 2 { // they come in the order of the driver's slots
		var started sharding.Set
		for run := range slices.Chunk(rep.Started, 2) {
			started.AddRange(run[0], run[1])
		}
		rep.Started = started.AppendPacked(rep.Started[:0])
	}
	slices.SortFunc(n.checkpoints, func(x, y Checkpoint) int { return cmp.Compare(x.Index, y.Index) })
	last := int64(0)
	for _, c := range n.checkpoints {
		addRun(&rep.Saved, c.Index, 1)
		rep.SavedNumber = append(rep.SavedNumber, c.Number)
		rep.SavedMs = append(rep.SavedMs, c.Until.UnixMilli()-last)
		rep.SavedTookMs = append(rep.SavedTookMs, uint32(min((c.Took+time.Millisecond-1)/time.Millisecond, math.MaxUint32)))
		rep.SavedHere = c.Local
		last = c.Until.UnixMilli()
	}
}

// reusable reports whether the memory is small enough to keep: one burst must not pin its peak forever.
func (n *leaseNews) reusable() bool { return cap(n.report.StartMs) <= 1<<17 }

// reset empties the columns and keeps their memory.
func (n *leaseNews) reset() {
	rep := n.report
	clear(rep.Reasons)
	clear(rep.ReasonFindings)
	clear(rep.Output)
	clear(n.reasons)
	*rep = volleyv1.LeaseReport{
		Finished: rep.Finished[:0], StartMs: rep.StartMs[:0], DurationUs: rep.DurationUs[:0], Outcome: rep.Outcome[:0],
		ExitCode: rep.ExitCode[:0], PeakKib: rep.PeakKib[:0], CpuMs: rep.CpuMs[:0], Reason: rep.Reason[:0], Reasons: rep.Reasons[:0],
		Metric: rep.Metric[:0], Output: rep.Output[:0], Started: rep.Started[:0], Returned: rep.Returned[:0],
		GpuPeakMib: rep.GpuPeakMib[:0], GpuUtilizationMilli: rep.GpuUtilizationMilli[:0], GpuSmMilli: rep.GpuSmMilli[:0],
		GpuMs: rep.GpuMs[:0], GpuMj: rep.GpuMj[:0], GpuDramMilli: rep.GpuDramMilli[:0], GpuTensorMilli: rep.GpuTensorMilli[:0],
		GpuFlags: rep.GpuFlags[:0], ReasonFindings: rep.ReasonFindings[:0],
	}
	*n = leaseNews{report: rep, reasons: n.reasons, checkpoints: n.checkpoints[:0]}
}

func appendCopies[V any](column []V, v V, copies int) []V {
	if copies == 1 {
		return append(column, v)
	}
	at := len(column)
	column = slices.Grow(column, copies)[:at+copies]
	for i := at; i < len(column); i++ {
		column[i] = v
	}
	return column
}

// appendSparse is appendCopies for a column that stays empty while all its rows are 0.
func appendSparse[V uint32 | uint64](column []V, rows int, v V, copies int) []V {
	if v == 0 && len(column) == 0 {
		return column
	}
	return appendCopies(appendCopies(column, 0, rows-len(column)), v, copies)
}

// addRun appends to a list of (first, count) pairs, and extends the last pair if it is adjacent.
func addRun(list *[]uint64, first, count uint64) {
	if runs, n := *list, len(*list); n > 0 && runs[n-2]+runs[n-1] == first {
		runs[n-1] += count
		return
	}
	*list = append(*list, first, count)
}
