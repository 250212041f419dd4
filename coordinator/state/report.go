// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxFinished bounds the results in one lease report: they are walked one by
// one, and an all-well report may name a run of any length in two numbers.
const maxFinished = 1 << 22

// endedAgo returns a lookup of how many milliseconds before the report the process of a
// preempted task ended; 0: not reported.
func endedAgo(lr *volleyv1.LeaseReport) func(i uint64) int64 {
	type ended struct {
		sharding.Run
		ago int64
	}
	var list []ended
	for r := range runsOf(lr.GetPreempted()) {
		if n := len(list); n < len(lr.GetPreemptedAgoMs()) {
			list = append(list, ended{r, int64(min(lr.GetPreemptedAgoMs()[n], math.MaxInt64))})
		}
	}
	slices.SortFunc(list, func(a, b ended) int { return cmp.Compare(a.First, b.First) })
	return func(i uint64) int64 {
		n, _ := slices.BinarySearchFunc(list, i, func(e ended, i uint64) int {
			if e.End() <= i {
				return -1
			}
			return 1
		})
		if n < len(list) && list[n].First <= i {
			return list[n].ago
		}
		return 0
	}
}

// readColumns reads the n-th element of every column. Starts are differences,
// so elements must be read in order.
func readColumns(e *attemptEnd, lr *volleyv1.LeaseReport, n int) {
	start := e.start
	if n == 0 {
		start = 0
	}
	*e = attemptEnd{start: start, metric: math.NaN()}
	if len(lr.StartMs) > 0 {
		e.start += lr.StartMs[n]
	}
	if len(lr.DurationUs) > 0 {
		e.durationUS = lr.DurationUs[n]
	}
	if len(lr.Outcome) > 0 {
		e.outcome = volleyv1.Outcome(lr.Outcome[n])
	}
	if len(lr.ExitCode) > 0 {
		e.exit = uint16(min(lr.ExitCode[n], noExit))
	}
	if e.outcome == volleyv1.Outcome_OUTCOME_REFUSED {
		e.outcome, e.final = volleyv1.Outcome_OUTCOME_NOT_STARTED, true
	}
	if e.outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED || e.outcome == volleyv1.Outcome_OUTCOME_POSTPONED {
		e.exit = noExit
	}
	if len(lr.PeakKib) > 0 {
		e.peakKiB = lr.PeakKib[n]
	}
	if len(lr.CpuMs) > 0 {
		e.cpuMS = lr.CpuMs[n]
	}
	if len(lr.Reason) > 0 && lr.Reason[n] > 0 {
		e.detail = lr.Reasons[lr.Reason[n]-1]
		if len(lr.ReasonFindings) == len(lr.Reasons) { // a malformed list must not cost the results
			e.findings = lr.ReasonFindings[lr.Reason[n]-1].GetFindings()
		}
	}
	if len(lr.Metric) > 0 {
		e.metric = lr.Metric[n]
	}
	if len(lr.Output) > 0 {
		e.output = lr.Output[n]
	}
	readUse(e, lr, n)
}

// readUse reads how the n-th attempt used its GPUs.
func readUse(e *attemptEnd, lr *volleyv1.LeaseReport, n int) {
	if len(lr.GpuPeakMib)+len(lr.GpuUtilizationMilli)+len(lr.GpuSmMilli)+len(lr.GpuMs)+len(lr.GpuMj)+
		len(lr.GpuDramMilli)+len(lr.GpuTensorMilli)+len(lr.GpuFlags) == 0 {
		return
	}
	e.use = &deviceUse{
		peakMiB: columnValue(lr.GpuPeakMib, n), ms: columnValue(lr.GpuMs, n), mj: columnValue(lr.GpuMj, n),
		utilization: uint16(min(columnValue(lr.GpuUtilizationMilli, n), math.MaxUint16)), sm: uint16(min(columnValue(lr.GpuSmMilli, n), math.MaxUint16)),
	}
	e.use.dram, e.use.tensor = uint16(min(columnValue(lr.GpuDramMilli, n), 1001)), uint16(min(columnValue(lr.GpuTensorMilli, n), 1001))
	e.use.flags = uint8(columnValue(lr.GpuFlags, n) & useFlags)
	e.use.peakMiB, e.use.ms, e.use.mj = min(e.use.peakMiB, maxUse), min(e.use.ms, maxUse), min(e.use.mj, maxUse)
}

// maxUse bounds the GPU figures of a report, so that their sums cannot overflow.
const maxUse = 1 << 43

// columnValue is the n-th element of a column; 0 if the column is shorter.
func columnValue[T int64 | uint32 | uint64](column []T, n int) T {
	if n < len(column) {
		return column[n]
	}
	return 0
}

func checkIndexSet(set []uint64) error {
	if len(set)%2 != 0 {
		return fmt.Errorf("a set of indexes has %d numbers, they come in pairs", len(set))
	}
	for r := range runsOf(set) {
		if err := checkRun(r); err != nil {
			return err
		}
	}
	return nil
}

func checkColumns(lr *volleyv1.LeaseReport) error {
	var total uint64
	for _, set := range [][]uint64{lr.GetFinished(), lr.GetStarted(), lr.GetReturned(), lr.GetPreempted(), lr.GetSaved()} {
		if err := checkIndexSet(set); err != nil {
			return err
		}
	}
	for _, p := range lr.GetPostponed() {
		if err := checkIndexSet(p.GetRuns()); err != nil {
			return err
		}
	}
	for r := range runsOf(lr.GetFinished()) {
		if total += r.Count; total > maxFinished {
			return fmt.Errorf("more than %d finished indexes in one report", maxFinished)
		}
	}
	for _, c := range []struct {
		name string
		n    int
	}{
		{"start_ms", len(lr.GetStartMs())},
		{"duration_us", len(lr.GetDurationUs())},
		{"outcome", len(lr.GetOutcome())},
		{"exit_code", len(lr.GetExitCode())},
		{"peak_kib", len(lr.GetPeakKib())},
		{"cpu_ms", len(lr.GetCpuMs())},
		{"reason", len(lr.GetReason())},
		{"metric", len(lr.GetMetric())},
		{"output", len(lr.GetOutput())},
		{"gpu_peak_mib", len(lr.GetGpuPeakMib())},
		{"gpu_utilization_milli", len(lr.GetGpuUtilizationMilli())},
		{"gpu_sm_milli", len(lr.GetGpuSmMilli())},
		{"gpu_ms", len(lr.GetGpuMs())},
		{"gpu_mj", len(lr.GetGpuMj())},
		{"gpu_dram_milli", len(lr.GetGpuDramMilli())},
		{"gpu_tensor_milli", len(lr.GetGpuTensorMilli())},
		{"gpu_flags", len(lr.GetGpuFlags())},
	} {
		if c.n != 0 && uint64(c.n) != total {
			return fmt.Errorf("column %s has %d elements for %d finished indexes", c.name, c.n, total)
		}
	}
	for n, r := range lr.GetReason() {
		if int64(r) > int64(len(lr.GetReasons())) {
			return fmt.Errorf("reason[%d] is %d, there are %d reasons", n, r, len(lr.GetReasons()))
		}
	}
	if n := len(lr.GetPreemptedAgoMs()); n > 0 && n != len(lr.GetPreempted())/2 {
		return fmt.Errorf("column preempted_ago_ms has %d elements for %d runs", n, len(lr.GetPreempted())/2)
	}
	for n, r := range lr.GetRecords() {
		if err := checkRecordReport(r); err != nil {
			return fmt.Errorf("records[%d]: %w", n, err)
		}
	}
	return checkCheckpointColumns(lr)
}

func checkRun(r sharding.Run) error {
	if r.Count == 0 || r.First > maxSize || r.Count > maxSize || r.First+r.Count > maxSize {
		return fmt.Errorf("run (%d, %d) is out of range", r.First, r.Count)
	}
	return nil
}

// runsOf iterates over a packed list of runs (first, count, first, count, …) in its order.
func runsOf(flat []uint64) func(yield func(sharding.Run) bool) {
	return func(yield func(sharding.Run) bool) {
		for i := 0; i+1 < len(flat); i += 2 {
			if !yield(sharding.Run{First: flat[i], Count: flat[i+1]}) {
				return
			}
		}
	}
}

// heldRuns is the tasks of a packed list, which checkColumns must have accepted, that the
// lease still holds.
func heldRuns(flat []uint64, l *Lease) *sharding.Set {
	set := new(sharding.Set)
	for r := range runsOf(flat) {
		set.AddRange(r.First, r.Count)
	}
	set.Intersect(l.remaining)
	return set
}

// CheckReport returns the error with which Apply would refuse a report as malformed, or nil.
func CheckReport(r *volleyv1.Report) error {
	for n, lr := range r.GetLeases() {
		if err := checkColumns(lr); err != nil {
			return fmt.Errorf("leases[%d] (lease %d): %w", n, lr.GetLeaseId(), err)
		}
	}
	return nil
}

// ReplaceMalformed returns a report that CheckReport accepts. Tasks whose results are in a
// malformed part are reported as failed at nowMS (Unix milliseconds) with the given reason. The
// other parts are unchanged.
func ReplaceMalformed(r *volleyv1.Report, nowMS int64, reason string) *volleyv1.Report {
	out := &volleyv1.Report{Seq: r.GetSeq(), Bills: r.GetBills()}
	for _, lr := range r.GetLeases() {
		if checkColumns(lr) != nil {
			lr = failedReport(lr, nowMS, reason)
		}
		out.Leases = append(out.Leases, lr)
	}
	return out
}

// failedReport returns a report of the same tasks as lr in which the finished ones have failed. If
// only checkpoints or times of preempted tasks are malformed, it just drops those.
func failedReport(lr *volleyv1.LeaseReport, nowMS int64, reason string) *volleyv1.LeaseReport {
	ends := proto.CloneOf(lr)
	ends.Saved, ends.SavedNumber, ends.SavedMs, ends.SavedTookMs, ends.PreemptedAgoMs = nil, nil, nil, nil, nil
	if checkColumns(ends) == nil {
		return ends
	}
	// Tasks whose records are dropped fail too, or they would succeed later without these rows.
	failed := validRuns(lr.GetFinished(), maxFinished)
	for _, r := range lr.GetRecords() {
		failed = append(failed, r.GetIndex(), max(r.GetTasks(), 1))
	}
	out := &volleyv1.LeaseReport{
		LeaseId: lr.GetLeaseId(), Finished: validRuns(failed, maxFinished), Started: validRuns(lr.GetStarted(), maxSize),
		Returned: validRuns(lr.GetReturned(), maxSize), Preempted: validRuns(lr.GetPreempted(), maxSize), Reasons: []string{reason},
	}
	for r := range runsOf(out.GetFinished()) {
		for range r.Count {
			out.StartMs = append(out.StartMs, 0)
			out.Outcome = append(out.Outcome, uint32(volleyv1.Outcome_OUTCOME_FAILED))
			out.ExitCode = append(out.ExitCode, noExit)
			out.Reason = append(out.Reason, 1)
		}
	}
	if len(out.GetStartMs()) > 0 {
		out.StartMs[0] = nowMS // the others are differences
	}
	return out
}

// validRuns drops the runs that are out of range, and those that would bring the total above most
// indexes.
func validRuns(flat []uint64, most uint64) (valid []uint64) {
	for r := range runsOf(flat) {
		if checkRun(r) == nil && r.Count <= most {
			most -= r.Count
			valid = append(valid, r.First, r.Count)
		}
	}
	return valid
}

// checkCheckpointColumns validates the checkpoint columns of a report.
func checkCheckpointColumns(lr *volleyv1.LeaseReport) error {
	total := uint64(0)
	for r := range runsOf(lr.GetSaved()) {
		if total += r.Count; total > maxFinished {
			return fmt.Errorf("more than %d checkpoints in one report", maxFinished)
		}
	}
	if uint64(len(lr.GetSavedNumber())) != total || uint64(len(lr.GetSavedMs())) != total {
		return fmt.Errorf("columns saved_number and saved_ms have %d and %d elements for %d checkpoints", len(lr.GetSavedNumber()), len(lr.GetSavedMs()), total)
	}
	if n := uint64(len(lr.GetSavedTookMs())); n != 0 && n != total {
		return fmt.Errorf("column saved_took_ms has %d elements for %d checkpoints", n, total)
	}
	if slices.Contains(lr.GetSavedNumber(), 0) {
		return errors.New("a checkpoint has number 0, they count from 1")
	}
	return nil
}
