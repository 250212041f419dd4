// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"errors"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/selfreport"
)

// Result is how a task ended. The zero Result is a success.
type Result struct {
	Outcome   volleyv1.Outcome
	ExitCode  int
	StartedAt time.Time
	Duration  time.Duration
	PeakKiB   uint64
	CPUMillis uint64
	// Reason explains the outcome; it may be empty.
	Reason string
	// Output is the JSON object that the task reported. The agent takes ownership of it.
	Output []byte
	// Metric is valid if HasMetric is set.
	Metric    float64
	HasMetric bool
	// Lost: the outcome is unknown, through no fault of the task.
	Lost bool
	// Abandoned: the task keeps running without this agent.
	Abandoned bool
	// Seq is the supervisor's number for the task's last process; 0: none.
	Seq uint64

	// findings are the warnings in Reason, and any others. Copies of a Result share their memory.
	findings []*volleyv1.Finding
	gpu      core.GPUUse
	// reads is as in core.Result.
	reads *volleyv1.Reads
	// sharedFiles is as in core.Result.
	sharedFiles []*volleyv1.SharedFileUse
	// stageTimes is as in core.Result.
	stageTimes *volleyv1.StageTimes
	// history has the metrics of the attempt; nil: none.
	history *volleyv1.HistoryUpdate
	// parts has the results of a fused task that failed and was bisected. If it is empty, all indexes have
	// the same outcome.
	parts []partResult
	// requeueRequested: the task asked to be queued again, and Outcome is the answer.
	requeueRequested bool
	// pause and unstarted are as in core.Result.
	pause     *volleyv1.Pause
	unstarted bool
	// signalled: a signal ended the process, and ExitCode says which.
	signalled bool
}

// partResult is the result of some indexes of a fused task.
type partResult struct {
	first, count uint64
	result       Result
}

// setShare gives each index of p an equal share of a process that ran that many indexes.
func (p *partResult) setShare(process *Result, indexes uint64) {
	r := &p.result
	r.StartedAt, r.PeakKiB, r.CPUMillis = process.StartedAt, process.PeakKiB, process.CPUMillis/indexes*p.count
	r.Duration = (process.Duration / time.Duration(indexes)).Truncate(time.Microsecond) * time.Duration(p.count)
}

// SetNotStarted makes r the result of a task that could not start because of err.
func (r *Result) SetNotStarted(err error) {
	*r = Result{Outcome: volleyv1.Outcome_OUTCOME_NOT_STARTED, StartedAt: time.Now(), Reason: err.Error()}
	if _, refused := errors.AsType[*limit.RefusedError](err); refused {
		r.Outcome = volleyv1.Outcome_OUTCOME_REFUSED
	}
}

// setPostponed makes r the result of a task that runs again after a pause; nil: at once.
func (r *Result) setPostponed(pause *volleyv1.Pause) {
	r.Outcome, r.ExitCode, r.Reason, r.pause = volleyv1.Outcome_OUTCOME_POSTPONED, 0, "", pause
	r.Output, r.HasMetric, r.parts = nil, false, nil
	r.findings = nil
}

// FailForFindings fails a task that has succeeded with a finding which the job's rules make an error.
func (r *Result) FailForFindings(rules *volleyv1.WarningRules) {
	for i := range r.parts {
		r.parts[i].result.FailForFindings(rules)
	}
	if f := finding.FirstError(rules, r.findings); f != nil && r.succeeded() {
		r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
		r.Reason = finding.DescribeError(f)
	}
}

// ToReport fills in the part of the result that goes to the coordinator. to must be zero.
func (r *Result) ToReport(to *core.Result) {
	to.Outcome, to.ExitCode, to.Reason, to.Lost = r.Outcome, uint32(r.ExitCode), r.Reason, r.Lost
	to.StartedAt, to.Duration, to.CPUMillis, to.PeakKiB, to.GPU = r.StartedAt, r.Duration, r.CPUMillis, r.PeakKiB, r.gpu
	if r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED {
		to.GPU = core.GPUUse{} // what its GPUs drew meanwhile is not its use
	}
	to.Output, to.Metric, to.HasMetric = r.Output, r.Metric, r.HasMetric
	to.History, to.Pause, to.Unstarted = r.history, r.pause, r.unstarted
	to.Findings = r.findings
	if r.Reason != "" && len(r.findings) == 0 && r.succeeded() { // another program's Executor can give only a text
		to.Findings = readOlderReason(r.Reason, r.Outcome)
	}
	to.Reads = r.reads
	to.SharedFiles = r.sharedFiles
	to.StageTimes = r.stageTimes
	if len(r.parts) > 0 {
		to.Parts = make([]core.PartResult, len(r.parts))
		for i := range r.parts {
			p := &r.parts[i]
			to.Parts[i].First, to.Parts[i].Count = p.first, p.count
			p.result.ToReport(&to.Parts[i].Result)
		}
	}
}

// setExit copies how the process ended.
func (r *Result) setExit(res *runner.Result) {
	r.Outcome, r.ExitCode, r.signalled = res.Outcome, res.ExitCode, res.Signal != 0
	r.StartedAt, r.Duration = res.StartedAt, res.Duration
	r.PeakKiB, r.CPUMillis = uint64(res.PeakMemoryBytes)>>10, uint64(res.CPUTime.Milliseconds())
	if res.Reason == "" {
		r.addFinding(res.Findings.GetFindings()...)
		return
	}
	r.Reason = res.Reason
	r.addFinding(findingsOfExit(res)...)
	if findDiskExcess(r.Reason) != "" { // other kills by the worker are not charged
		r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
	}
}

// setSelfReport adds what the task reported about itself.
func (r *Result) setSelfReport(m *selfreport.Report, t *Task) {
	history, isCutShort := t.Metrics.End(m, r.StartedAt, r.succeeded())
	r.history = history
	if isCutShort && r.succeeded() {
		r.Outcome = volleyv1.Outcome_OUTCOME_KILLED
		r.addReason("it was stopped before its metric was read from its log")
	}
	sum := withScore(m.Finish(t.Spec.GetMetric().GetName()), t.Spec.GetMetric(), r.history)
	r.Output, r.Metric, r.HasMetric = sum.Output, sum.Metric, sum.HasMetric
	if r.Reason != "" && sum.Remarks != "" {
		r.Reason += "; "
	}
	r.Reason += sum.Remarks
	r.addFinding(sum.Findings...)
	if sum.Loss != nil && r.succeeded() && !t.StoppedEarly.Load() { // one that was cut short may leave half a file
		r.addRemark(sum.Loss)
	}
}

// addFinding adds warnings, which may be nil, and leaves the reason alone. New kinds come this way, since retry rules match
// reasons. Parts are reported in place of r, so they get them too.
func (r *Result) addFinding(list ...*volleyv1.Finding) {
	r.findings = finding.AddToAttempt(r.findings, list...)
	for i := range r.parts {
		r.parts[i].result.addFinding(list...)
	}
}

// addRemark is addFinding for warnings that releases have put into the reason.
func (r *Result) addRemark(list ...*volleyv1.Finding) {
	for _, f := range list {
		r.Reason = joinReasons(r.Reason, finding.Sentence(f))
	}
	r.addFinding(list...)
}

// prependRemark is addRemark for the beginning of the reason.
func (r *Result) prependRemark(f *volleyv1.Finding) {
	r.Reason = joinReasons(finding.Sentence(f), r.Reason)
	r.addFinding(f)
}

// setLogLost replaces the reason with why the log could not be recorded.
func (r *Result) setLogLost(err error) {
	r.Reason = ""
	r.addRemark(finding.LogIncomplete.New("", "output lost: "+err.Error()))
}

// addReason adds to why the attempt has failed.
func (r *Result) addReason(text string) {
	if r.Reason != "" {
		r.Reason += "; "
	}
	r.Reason += text
}

// noteRestoredOutputs adds why.RestoredOutputs to the reason if the program has failed by itself.
func (r *Result) noteRestoredOutputs(checkpoint *volleyv1.Checkpoint) {
	if r.Outcome != volleyv1.Outcome_OUTCOME_FAILED || r.ExitCode == 0 || r.requeueRequested {
		return
	}
	// Retry rules match a reason without its remarks, so the remark must not be all of it.
	r.Reason = cmp.Or(r.Reason, why.Exit(int32(r.ExitCode))) //nolint:gosec // an exit code is small
	if checkpoint.GetWholeDir() {
		r.addReason(why.RestoredDirectory)
		return
	}
	r.addReason(why.RestoredOutputs)
}

// addCause continues the reason with what has led to it. cause may be empty.
func (r *Result) addCause(cause string) {
	if r.Reason != "" && cause != "" {
		r.Reason += ": "
	}
	r.Reason += cause
}

func (r *Result) succeeded() bool {
	return r.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED && !r.Lost && !r.Abandoned
}

// takeEnd makes r end as one of its processes did.
func (r *Result) takeEnd(p *Result) {
	r.Outcome, r.ExitCode, r.signalled, r.Reason = p.Outcome, p.ExitCode, p.signalled, p.Reason
	r.Output, r.Metric, r.HasMetric = p.Output, p.Metric, p.HasMetric
	r.findings = p.findings
}

// hasOwnResult reports whether the process has reported something that speaks for all its records.
func (r *Result) hasOwnResult() bool {
	return r.HasMetric || len(r.Output) > 0 && !isOnlyMetrics(r.Output)
}

// mayBeOneRecord reports whether a single bad record could have caused the outcome.
func (r *Result) mayBeOneRecord() bool {
	if r.Lost || r.Abandoned {
		return false
	}
	switch r.Outcome {
	case volleyv1.Outcome_OUTCOME_FAILED, volleyv1.Outcome_OUTCOME_TIMED_OUT, volleyv1.Outcome_OUTCOME_OUT_OF_MEMORY:
		return true
	default:
		return false
	}
}
