// SPDX-License-Identifier: Apache-2.0

package bill

import (
	"cmp"
	"math"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// NanosPerUnit is how many of Bill.cost_nanos make one unit of the currency.
const NanosPerUnit = 1e9

// MoneyDimension counts millionths of the currency, on a limit with prices.
const MoneyDimension = "cost"

// NanosPerMillionth is how many of Bill.cost_nanos make one of MoneyDimension.
const NanosPerMillionth = 1000

// MaxMoney bounds prices and budgets, in units of the currency.
const MaxMoney = 1e9

// usageCounters is how many of the counters, from the first, measure use. The others count incidents.
const usageCounters = 8

// blank stands for nil. Nothing writes to it.
var blank = &volleyv1.Bill{}

func countersOf(b *volleyv1.Bill) [20]*uint64 {
	b = cmp.Or(b, blank)
	return [...]*uint64{
		&b.Requests, &b.InputTokens, &b.CachedTokens, &b.CacheWriteTokens, &b.OutputTokens, &b.CostNanos, &b.Permits, &b.StatedTokens,
		&b.Unpriced, &b.Estimated, &b.Replayed, &b.Keepable, &b.NotKept, &b.Tunnels, &b.GaveUp, &b.Distrusted, &b.Repeated, &b.NotRepeated,
		&b.NotUnderstood, &b.NoCredit,
	}
}

// addSaturating stops at the largest number, since programs and servers may state any amount.
func addSaturating(a, b uint64) uint64 { return a + min(b, math.MaxUint64-a) }

// Add changes sum, which must not be nil.
func Add(sum, more *volleyv1.Bill) {
	into := countersOf(sum)
	for i, n := range countersOf(more) {
		*into[i] = addSaturating(*into[i], *n)
	}
	if endpoint := cmp.Or(sum.GetNotUnderstoodEndpoint(), more.GetNotUnderstoodEndpoint()); endpoint != "" {
		sum.NotUnderstoodEndpoint = &endpoint
	}
}

// Sum returns a new bill.
func Sum(bills ...*volleyv1.Bill) *volleyv1.Bill {
	sum := &volleyv1.Bill{}
	for _, b := range bills {
		Add(sum, b)
	}
	return sum
}

// Since returns what a bill has gained since it was as before.
func Since(now, before *volleyv1.Bill) *volleyv1.Bill {
	gain := Sum(now)
	into := countersOf(gain)
	for i, n := range countersOf(before) {
		*into[i] -= min(*into[i], *n)
	}
	return gain
}

// Total adds up the bills of all limits.
func Total(limits []*volleyv1.LimitBill) *volleyv1.Bill {
	sum := &volleyv1.Bill{}
	for _, l := range limits {
		Add(sum, l.GetBill())
	}
	return sum
}

func compareLimit(l *volleyv1.LimitBill, name string) int { return strings.Compare(l.GetLimit(), name) }

// Under returns the bill of one limit from a sorted list, or nil.
func Under(limits []*volleyv1.LimitBill, name string) *volleyv1.Bill {
	if i, found := slices.BinarySearchFunc(limits, name, compareLimit); found {
		return limits[i].GetBill()
	}
	return nil
}

// Merge returns a sorted list with more added to it.
func Merge(sorted, more []*volleyv1.LimitBill) []*volleyv1.LimitBill {
	merged := slices.Clone(sorted)
	for _, l := range more {
		i, found := slices.BinarySearchFunc(merged, l.GetLimit(), compareLimit)
		if !found {
			merged = slices.Insert(merged, i, nil)
		}
		merged[i] = &volleyv1.LimitBill{Limit: l.GetLimit(), Bill: Sum(merged[i].GetBill(), l.GetBill())}
	}
	return merged
}

// Tokens adds up the tokens of all kinds.
func Tokens(b *volleyv1.Bill) (sum uint64) {
	for _, n := range [...]uint64{b.GetInputTokens(), b.GetCachedTokens(), b.GetCacheWriteTokens(), b.GetOutputTokens(), b.GetStatedTokens()} {
		sum = addSaturating(sum, n)
	}
	return sum
}

// Requests counts a permit that a task has taken itself as one request, as a limit does.
func Requests(b *volleyv1.Bill) uint64 { return addSaturating(b.GetRequests(), b.GetPermits()) }

// IsPaid reports whether a bill has tokens or a cost. Most bills that have neither are of licences or free pages.
func IsPaid(b *volleyv1.Bill) bool { return Tokens(b) > 0 || b.GetCostNanos() > 0 }
