// SPDX-License-Identifier: Apache-2.0

package bill

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// IdleBudgetWarning is for a job that has a budget and no bill.
const IdleBudgetWarning = "the budget has bounded nothing, because the tasks have used no limit: name the API's host in `proxy`"

const repeatRemedy = "catch the error and report it for its record, or name a POST that only reads in the limit's --answer-path"

// incidents are the counters that are worth a warning. A format takes the count with its noun, and the limit's name.
var incidents = []struct {
	count        func(*volleyv1.Bill) uint64
	noun, format string
}{
	{
		(*volleyv1.Bill).GetTunnels, "connection",
		"HTTPS through the proxy escaped the limit %[2]s, which counted %[1]s and not the requests inside: name the host in the job, as in `proxy: {HOST: %[2]s}`",
	},
	{
		(*volleyv1.Bill).GetDistrusted, "HTTPS connection",
		"the client broke off %s to the proxy of the limit %s, probably because it does not trust the job's certificate: have it trust the file $SSL_CERT_FILE",
	},
	{
		(*volleyv1.Bill).GetGaveUp, "request",
		"%s gave up while waiting for the limit %s: give the client a longer timeout, or send fewer requests at once",
	},
	{
		(*volleyv1.Bill).GetEstimated, "answer",
		"%s under the limit %s reported no usage, so the bill has an estimate: ask for usage if the API can, as with stream_options.include_usage",
	},
	{
		(*volleyv1.Bill).GetUnpriced, "request",
		"the cost and any budget of money leave out %s to a model without a price: add it with `volley limit set %s --price`",
	},
	{
		(*volleyv1.Bill).GetNotKept, "answer",
		"%s under the limit %s could not be kept (too large, or the store was full or failed), and would be paid for again: see `volley du`",
	},
	{
		(*volleyv1.Bill).GetRepeated, "call",
		"the search for a bad record may have paid again for %s under the limit %s: " + repeatRemedy,
	},
	{
		(*volleyv1.Bill).GetNotRepeated, "",
		"failed records did not run again in halves or in a new process, which would pay twice under the limit %[2]s, so some may be good: " + repeatRemedy,
	},
}

// Warnings returns a line for each kind of incident under each limit.
func Warnings(limits []*volleyv1.LimitBill) (lines []string) {
	for _, l := range limits {
		for _, kind := range incidents {
			if n := kind.count(l.GetBill()); n > 0 {
				lines = append(lines, fmt.Sprintf(kind.format, render.Plural(n, kind.noun), l.GetLimit()))
			}
		}
	}
	return lines
}

// BypassWarnings returns a line for each limit of a job's `proxy` that has seen no client.
func BypassWarnings(hosts []*volleyv1.ProxiedHost, limits []*volleyv1.LimitBill) (lines []string) {
	for _, host := range hosts {
		b := Under(limits, host.GetLimit())
		if max(b.GetRequests(), b.GetReplayed(), b.GetTunnels(), b.GetGaveUp(), b.GetDistrusted()) > 0 {
			continue
		}
		line := "no request went through the proxy under the limit " + host.GetLimit() +
			", so any that the tasks sent have escaped it: check the hosts in `proxy`, and that the client obeys $HTTPS_PROXY"
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// Hints returns a line for each limit that could have kept answers.
func Hints(limits []*volleyv1.LimitBill) (lines []string) {
	for _, l := range limits {
		if n := l.GetBill().GetKeepable(); n > 0 {
			lines = append(lines, fmt.Sprintf("%s would be paid for again after an edit or a failure: `volley limit set %s --keep-answers` keeps future ones",
				render.Plural(n, "answer"), l.GetLimit()))
		}
	}
	return lines
}
