// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// billsWithAlarms returns the bills of a report that need FormatFindings.
func billsWithAlarms(r *journalv1.WorkerReport) (bills []*volleyv1.Bill) {
	for _, charges := range r.GetReport().GetBills().GetJobs() {
		for _, l := range charges.GetLimits() {
			if b := l.GetBill(); max(b.GetNotUnderstood(), b.GetNoCredit()) > 0 || b.GetNotUnderstoodEndpoint() != "" {
				bills = append(bills, b)
			}
		}
	}
	return bills
}

func clearAlarms(b *volleyv1.Bill) {
	b.NotUnderstood = 0
	b.NotUnderstoodEndpoint = nil
	b.NoCredit = 0
}

func hasAlarm(j *Job) bool {
	return slices.ContainsFunc(j.bill.GetLimits(), func(l *volleyv1.LimitBill) bool { return bill.HasAlarm(l.GetBill()) })
}

// forgetAlarms takes from the bill of a writable job what would stop its next run, although the cause may be mended.
// Requests without a price stay, because the cost still lacks them; see billsToJudge.
func forgetAlarms(j *Job) {
	if !hasAlarm(j) {
		return
	}
	b := replaceBill(j)
	b.Limits = bill.Merge(nil, b.GetLimits())
	for _, l := range b.GetLimits() {
		clearAlarms(l.GetBill())
	}
	if j.Spec.GetStepOf() != nil && failsWithoutPrice(j) { // the rest of a step's bill goes on, see renewBudget
		b.BeforeRun = &volleyv1.Bill{Unpriced: bill.Total(b.Limits).GetUnpriced()}
	}
}

func failsWithoutPrice(j *Job) bool {
	return finding.ActionFor(j.Spec.GetWarningRules(), finding.ModelWithoutPrice.New("", "")) == finding.Fail
}

// billsToJudge returns a job's bills by limit. If only earlier runs had requests without a price, and those would fail
// this run, they are left out.
func billsToJudge(j *Job) []*volleyv1.LimitBill {
	limits := j.bill.GetLimits()
	earlier := j.bill.GetBeforeRun().GetUnpriced()
	if earlier == 0 || bill.Total(limits).GetUnpriced() > earlier || !failsWithoutPrice(j) {
		return limits
	}
	limits = bill.Merge(nil, limits)
	for _, l := range limits {
		l.Bill.Unpriced = 0
	}
	return limits
}

// isJudgedWhileRunning is false for a flow, whose steps have their own rules, and for a point job, for which its sweep stands.
func isJudgedWhileRunning(j *Job) bool {
	isOver := j.terminal || j.terminate
	return !isOver && !j.IsFlow() && !j.IsPointJob()
}

// FatalAlarm returns the finding of its bill for which a job's rules want it stopped now, or nil.
func FatalAlarm(j *Job) *volleyv1.Finding {
	if !hasErrorRules(j) || !hasAlarm(j) || !isJudgedWhileRunning(j) {
		return nil
	}
	return findFatal(j, slices.DeleteFunc(bill.Warnings(billsToJudge(j)), func(f *volleyv1.Finding) bool { return !bill.IsAlarm(f) }))
}

// AwaitsFirstRequest reports whether a live job is meant to send requests under a budget, and none has reached a worker.
// A worker puts a limit on the bill as soon as a task asks for its permit.
func AwaitsFirstRequest(st *State, j *Job) bool {
	if !isJudgedWhileRunning(j) || j.cancel {
		return false
	}
	if len(j.Spec.GetProxy()) == 0 {
		return j.Spec.GetBudget() != nil && len(j.bill.GetLimits()) == 0
	}
	flow := st.Job(j.Spec.GetStepOf().GetJob())
	isExpected := j.Spec.GetBudget() != nil
	for _, host := range j.Spec.GetProxy() {
		if bill.Under(j.bill.GetLimits(), host.GetLimit()) != nil {
			return false
		}
		isUnderBudget := hasMoneyBudget(st, host.GetLimit()) || (flow != nil && flow.Spec.GetBudget() != nil)
		isExpected = isExpected || (isUnderBudget && !isNamedByAllSteps(flow, host))
	}
	return isExpected
}

// UnusedSharedLimit is for a live step that shares its `proxy` with all steps, and so may rightly send nothing. It returns
// a limit under a budget that no step of the flow has asked yet, or "".
func UnusedSharedLimit(st *State, j *Job) (limit string) {
	if j.Spec.GetStepOf() == nil || !isJudgedWhileRunning(j) || j.cancel {
		return ""
	}
	flow := st.Job(j.Spec.GetStepOf().GetJob())
	if flow == nil {
		return ""
	}
	for _, host := range j.Spec.GetProxy() {
		if bill.Under(j.bill.GetLimits(), host.GetLimit()) != nil || bill.Under(flow.bill.GetLimits(), host.GetLimit()) != nil {
			return ""
		}
		isUnderBudget := flow.Spec.GetBudget() != nil || hasMoneyBudget(st, host.GetLimit())
		if limit == "" && isUnderBudget && isNamedByAllSteps(flow, host) {
			limit = host.GetLimit()
		}
	}
	return limit
}

func hasMoneyBudget(st *State, limit string) bool {
	l := st.Limits().Get(limit)
	return l != nil && slices.ContainsFunc(l.Limit.GetRates(), (*volleyv1.Rate).GetMoney)
}

// isNamedByAllSteps reports whether the steps of a flow, which may be nil, seem to have inherited a host of `proxy`.
// Nothing tells then which of them need it.
func isNamedByAllSteps(flow *Job, host *volleyv1.ProxiedHost) bool {
	if flow == nil {
		return false
	}
	lacksHost := func(step *volleyv1.FlowStep) bool {
		return !slices.ContainsFunc(step.GetSpec().GetProxy(), func(h *volleyv1.ProxiedHost) bool { return h.GetHost() == host.GetHost() })
	}
	steps := flow.Spec.GetFlow().GetSteps()
	return len(steps) > 1 && !slices.ContainsFunc(steps, lacksHost)
}

// CountOwnWork returns how many records of a map, or else tasks, a job has done itself, and how many it has in all.
// Reused ones are neither.
func CountOwnWork(j *Job) (done, total uint64) {
	if r := j.RecordCounts(); r != nil {
		return r.GetDone(), r.GetTotal() - min(r.GetTotal(), r.GetReused())
	}
	return j.succeeded - j.skipped, j.Size - j.skipped
}
