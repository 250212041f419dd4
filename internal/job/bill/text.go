// SPDX-License-Identifier: Apache-2.0

package bill

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Money writes an amount of Bill.cost_nanos.
func Money(nanos uint64) string { return render.Money(float64(nanos) / NanosPerUnit) }

// Text is "100 requests, 12,000 tokens, cost 0.42".
func Text(b *volleyv1.Bill) string { return describeUse(b, "") }

// DetailedText is Text with the kinds of tokens, the requests that the cost lacks, and the replayed answers.
func DetailedText(b *volleyv1.Bill) string {
	var kinds []string
	addKind := func(n uint64, name string) {
		if n > 0 {
			kinds = append(kinds, render.Count(n)+" "+name)
		}
	}
	addKind(b.GetInputTokens(), "input")
	addKind(b.GetCachedTokens(), "cached")
	addKind(b.GetCacheWriteTokens(), "written to the cache")
	addKind(b.GetOutputTokens(), "output")
	addKind(b.GetStatedTokens(), "stated")
	text := describeUse(b, " ("+strings.Join(kinds, ", ")+")")
	if b.GetUnpriced() > 0 {
		text += "; " + render.Plural(b.GetUnpriced(), "request") + " not priced"
	}
	if b.GetReplayed() > 0 {
		text += "; " + render.Plural(b.GetReplayed(), "kept answer") + " replayed at no cost"
	}
	return text
}

func describeUse(b *volleyv1.Bill, afterTokens string) string {
	text := render.Plural(Requests(b), "request")
	if Tokens(b) > 0 {
		text += ", " + render.Plural(Tokens(b), "token") + afterTokens
	}
	if b.GetCostNanos() > 0 {
		text += ", cost " + Money(b.GetCostNanos())
	}
	return text
}

// IsWorthShowing reports whether a job has paid for something, has been spared that, or has a budget.
func IsWorthShowing(b *volleyv1.JobBill) bool {
	return IsPaid(b.GetTotal()) || b.GetTotal().GetReplayed() > 0 || b.GetBudget() != nil
}

// ProgressText is JobBill.text: "12,000 tokens, cost 0.42 of about 4.20, budget 5.00".
func ProgressText(b *volleyv1.JobBill) string {
	if !IsWorthShowing(b) {
		return ""
	}
	total := b.GetTotal()
	text := render.Plural(Requests(total), "request")
	whole := render.Count(Requests(b.GetForecast()))
	if Tokens(total) > 0 {
		text = render.Plural(Tokens(total), "token")
		whole = render.Count(Tokens(b.GetForecast()))
	}
	if total.GetCostNanos() > 0 {
		text += ", cost " + Money(total.GetCostNanos())
		whole = Money(b.GetForecast().GetCostNanos())
	}
	if b.GetForecast() != nil {
		text += " of about " + whole
	}
	if total.GetReplayed() > 0 {
		text += ", " + render.Count(total.GetReplayed()) + " replayed"
	}
	if b.GetBudget() != nil {
		text += ", budget " + BudgetText(b.GetBudget())
	}
	return text
}
