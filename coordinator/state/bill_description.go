// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// describeBill returns Job.bill, given the rest of the job's description.
func describeBill(j *Job, described *volleyv1.Job) *volleyv1.JobBill {
	warnings := billWarnings(j)
	isBlank := j.bill == nil && j.Spec.GetBudget() == nil && len(warnings) == 0
	if isBlank && !wasStoppedAtBudget(j) {
		return nil
	}
	limits := j.bill.GetLimits()
	b := &volleyv1.JobBill{
		Total: bill.Total(limits), Limits: limits, Budget: j.Spec.GetBudget(), StoppedAtBudget: wasStoppedAtBudget(j),
		Warnings: finding.Sentences(warnings), Hints: finding.Sentences(BillHints(j)),
	}
	if rest := forecastRest(j, described); rest != nil {
		b.Forecast = bill.Sum(b.Total, rest)
	}
	b.Text = bill.ProgressText(b)
	return b
}

// minEndedPerRunning is how many tasks must have ended for each that runs, before there is a forecast. What the running
// ones have used is on the bill, and would be taken for the use of the ended ones.
const minEndedPerRunning = 4

// forecastRest returns what the rest of a job's work will use, or nil if there is none or that is not known.
func forecastRest(j *Job, described *volleyv1.Job) *volleyv1.Bill {
	tried, left := bill.CountWork(described)
	tried -= min(tried, j.bill.GetDoneBeforeRun())
	ended := j.attempts
	if j.Spec.GetSpace().GetMap().GetServe() { // such a task reports each record by itself
		ended = tried
	}
	hasUnequalTasks := j.IsFlow() || j.multiNode != nil
	isTooEarly := ended < minEndedPerRunning*j.running || described.GetRecords().GetGrowing()
	if left == 0 || hasUnequalTasks || isTooEarly {
		return nil
	}
	sample, _ := BillOfRun(j)
	return bill.Extrapolate(sample, tried, left)
}

// AddStepsToBill completes the described bill of a flow with the forecasts of the steps that have begun.
// It does nothing for another job.
func AddStepsToBill(st *State, flow *Job, described *volleyv1.Job) {
	b := described.GetBill()
	if b == nil {
		return
	}
	var rests []*volleyv1.Bill
	for _, step := range stepJobsOfRun(st, flow) {
		if rest := forecastRest(step, step.Proto()); rest != nil {
			rests = append(rests, rest)
		}
	}
	if len(rests) > 0 {
		b.Forecast = bill.Sum(append(rests, b.Total)...)
		b.Text = bill.ProgressText(b)
	}
}

// stepJobsOfRun returns the jobs that a flow has started itself.
func stepJobsOfRun(st *State, flow *Job) (jobs []*Job) {
	for _, step := range flow.FlowRun().GetSteps() {
		if j := st.Job(step.GetJob()); j != nil && j.Spec.GetStepOf().GetJob() == flow.ID {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// billWarnings returns JobBill.warnings.
func billWarnings(j *Job) []*volleyv1.Finding {
	limits := billsToJudge(j)
	if j.Spec.GetStepOf() != nil { // see FlowBypassWarnings
		return bill.Warnings(limits)
	}
	warnings := append(bill.Warnings(limits), bill.BypassWarnings(expectedHosts(j), limits)...)
	if len(warnings) == 0 && hasIdleBudget(j) {
		return []*volleyv1.Finding{bill.WarnOfIdleBudget()}
	}
	return warnings
}

// BillHints returns JobBill.hints.
func BillHints(j *Job) []*volleyv1.Finding {
	return finding.Append(nil, j.pace.GetIdleQuota())
}

// fillBillWarnings gives a described job the findings of its bill.
func fillBillWarnings(described *volleyv1.Job, j *Job) {
	if described.GetBill() == nil {
		return
	}
	found := append(billWarnings(j), BillHints(j)...)
	described.Warnings = finding.ApplyRules(j.Spec.GetWarningRules(), found)
	described.FoundKinds = finding.KindsOf(found)
}

// hasIdleBudget reports whether a job with a budget has done its work under no limit. A flow may have had nothing new to ask.
func hasIdleBudget(j *Job) bool {
	isUnused := j.Spec.GetBudget() != nil && j.bill == nil
	return isUnused && !j.IsFlow() && hasEndedWithOwnWork(j)
}

func hasEndedWithOwnWork(j *Job) bool { return j.terminal && j.succeeded > j.skipped }

// expectedHosts returns the hosts of `proxy` to which an ended job should have sent requests. A task that has failed
// may not have come that far.
func expectedHosts(j *Job) []*volleyv1.ProxiedHost {
	if !hasEndedWithOwnWork(j) {
		return nil
	}
	return j.Spec.GetProxy()
}

// FlowBypassWarnings judges the steps of an ended flow together, since all inherit a `proxy` that few of them need. If a
// step did not succeed in this run, that may be the one.
func FlowBypassWarnings(st *State, flow *Job) []*volleyv1.Finding {
	var hosts []*volleyv1.ProxiedHost
	for i, step := range flow.FlowRun().GetSteps() {
		if len(flow.Spec.GetFlow().GetSteps()[i].GetSpec().GetProxy()) == 0 {
			continue
		}
		j := st.Job(step.GetJob())
		isOfRun := j != nil && j.Spec.GetStepOf().GetJob() == flow.ID
		if !isOfRun || len(expectedHosts(j)) == 0 {
			return nil
		}
		hosts = append(hosts, expectedHosts(j)...)
	}
	return bill.BypassWarnings(hosts, flow.bill.GetLimits())
}
