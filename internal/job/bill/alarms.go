// SPDX-License-Identifier: Apache-2.0

package bill

import (
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// IsAlarm reports whether a finding of a bill must not wait for the end of its job.
func IsAlarm(f *volleyv1.Finding) bool {
	return finding.NoCredit.Is(f) || finding.CallNotUnderstood.Is(f) || finding.ModelWithoutPrice.Is(f)
}

// HasAlarm reports whether Warnings finds an alarm in a bill.
func HasAlarm(b *volleyv1.Bill) bool {
	return max(b.GetNoCredit(), b.GetNotUnderstood(), b.GetUnpriced()) > 0
}

// listAlarms returns the alarms whose texts have no count, so that they stay the same while a job runs.
func listAlarms(l *volleyv1.LimitBill) (found []*volleyv1.Finding) {
	b := l.GetBill()
	if b.GetNoCredit() > 0 {
		found = append(found, finding.NoCredit.New(l.GetLimit(), "the server of the limit "+l.GetLimit()+" says that the account has no credit"))
	}
	if b.GetNotUnderstood() > 0 {
		text := "the cost and any budget leave out a POST to …/" + b.GetNotUnderstoodEndpoint() + ", whose usage Volley cannot read"
		found = append(found, finding.CallNotUnderstood.New(l.GetLimit(), text, "endpoint", b.GetNotUnderstoodEndpoint()))
	}
	return found
}

// WarnOfBypass is for a running job whose work succeeds while its budget sees nothing.
func WarnOfBypass(isMap bool) *volleyv1.Finding {
	units := "tasks"
	if isMap {
		units = "records"
	}
	return finding.BudgetBypassed.New("", units+" succeed while no request passes the budget, so any that they send escape it")
}

// WarnOfStepWithoutRequests replaces WarnOfBypass for a step that shares its `proxy` with all others.
func WarnOfStepWithoutRequests(step, limit string) *volleyv1.Finding {
	text := "step " + step + " makes progress while no request has passed the limit " + limit + ", so any that it sends escape the budget"
	return finding.ProxyUnused.NewWithRemedy(step, text, "check the hosts in `proxy`, and move it into the steps that call the API")
}

// WarnOfEstimates replaces a finding.UsageEstimated while its job runs, and its count grows.
func WarnOfEstimates(limit string) *volleyv1.Finding {
	return finding.UsageEstimated.New(limit, "answers under the limit "+limit+" report no usage, so the bill and any budget count an estimate that may be far too low")
}

// AlarmStopReason is the status reason of a job whose rules make a finding an error.
func AlarmStopReason(f *volleyv1.Finding) string {
	return why.StoppedAtAlarm + finding.DescribeError(f)
}

// IsAlarmStopReason reports whether a status reason is from AlarmStopReason.
func IsAlarmStopReason(reason string) bool { return why.IsStoppedAtAlarm(reason) }
