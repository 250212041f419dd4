// SPDX-License-Identifier: Apache-2.0

package bill

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WarnOfIdleBudget is for a job that has a budget and no bill.
func WarnOfIdleBudget() *volleyv1.Finding {
	return finding.BudgetUnused.New("", "the budget has bounded nothing, because the tasks have used no limit")
}

// incidents are the counters that are worth a warning. A format takes the count with its noun, and the limit's name.
var incidents = []struct {
	kind         *finding.Kind
	count        func(*volleyv1.Bill) uint64
	noun, format string
}{
	{
		finding.HTTPSEscapedLimit, (*volleyv1.Bill).GetTunnels, "connection",
		"HTTPS through the proxy escaped the limit %[2]s, which counted %[1]s and not the requests inside",
	},
	{
		finding.ProxyNotTrusted, (*volleyv1.Bill).GetDistrusted, "HTTPS connection",
		"the client broke off %s to the proxy of the limit %s, probably because it does not trust the job's certificate",
	},
	{
		finding.RequestGaveUp, (*volleyv1.Bill).GetGaveUp, "request",
		"%s gave up while waiting for the limit %s",
	},
	{
		finding.UsageEstimated, (*volleyv1.Bill).GetEstimated, "answer",
		"%s under the limit %s reported no usage, so the bill has an estimate",
	},
	{
		finding.ModelWithoutPrice, (*volleyv1.Bill).GetUnpriced, "request",
		"the cost and any budget of money leave out %[1]s to a model without a price",
	},
	{
		finding.AnswersNotKept, (*volleyv1.Bill).GetNotKept, "answer",
		"%s under the limit %s could not be kept (too large, or the store was full or failed), and would be paid for again",
	},
	{
		finding.CallsPaidTwice, (*volleyv1.Bill).GetRepeated, "call",
		"the search for a bad record may have paid again for %s under the limit %s",
	},
	{
		finding.RecordsNotRetried, (*volleyv1.Bill).GetNotRepeated, "",
		"failed records did not run again in halves or in a new process, which would pay twice under the limit %[2]s, so some may be good",
	},
}

// Warnings returns a finding for each kind of incident under each limit.
func Warnings(limits []*volleyv1.LimitBill) (found []*volleyv1.Finding) {
	for _, l := range limits {
		found = append(found, listAlarms(l)...)
		for _, incident := range incidents {
			if n := incident.count(l.GetBill()); n > 0 {
				text := fmt.Sprintf(incident.format, render.Plural(n, incident.noun), l.GetLimit())
				found = append(found, incident.kind.New(l.GetLimit(), text, "count", fmt.Sprint(n)))
			}
		}
	}
	return found
}

// BypassWarnings returns a finding for each limit of a job's `proxy` that has seen no client.
func BypassWarnings(hosts []*volleyv1.ProxiedHost, limits []*volleyv1.LimitBill) (found []*volleyv1.Finding) {
	for _, host := range hosts {
		b := Under(limits, host.GetLimit())
		if max(b.GetRequests(), b.GetReplayed(), b.GetTunnels(), b.GetGaveUp(), b.GetDistrusted()) > 0 {
			continue
		}
		text := "no request went through the proxy under the limit " + host.GetLimit() + ", so any that the tasks sent have escaped it"
		if !slices.ContainsFunc(found, func(f *volleyv1.Finding) bool { return f.GetSubject() == host.GetLimit() }) {
			found = append(found, finding.ProxyUnused.New(host.GetLimit(), text))
		}
	}
	return found
}
