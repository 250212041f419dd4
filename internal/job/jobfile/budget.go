// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"math"

	"github.com/volley-batch/volley/internal/job/bill"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	minBudgetCost  = 1e-6
	maxBudgetCount = 1e15
)

var budgetFields = []field[*volleyv1.Budget]{
	{key: "cost", typ: "number", example: "cost: 5", doc: "Money, in the currency of the limits' prices.", read: readBudgetCost},
	{
		key: "tokens", typ: "integer", example: "tokens: 2000000", doc: "Tokens of all kinds.",
		read: func(d *decoder, n *node, path string, b *volleyv1.Budget) { b.Tokens = readBudgetCount(d, n, path) },
	},
	{
		key: "requests", typ: "integer", example: "requests: 1000", doc: "Requests, and other permits.",
		read: func(d *decoder, n *node, path string, b *volleyv1.Budget) { b.Requests = readBudgetCount(d, n, path) },
	},
}

const budgetHint = "write a number without a currency, such as 5, or {tokens: 2000000}, or {requests: 1000}"

func readBudget(d *decoder, n *node, path string, s jobSpec) {
	s.Budget = &volleyv1.Budget{}
	switch {
	case n.kind != kindMap:
		readBudgetCost(d, n, path, s.Budget)
	case len(n.entries) == 0:
		d.errorf(n, path, budgetHint, "%s sets no bound", path)
	default:
		readFields(d, n, path, budgetFields, s.Budget)
	}
}

func readBudgetCost(d *decoder, n *node, path string, b *volleyv1.Budget) {
	cost, isNumber := n.float64()
	if inRange := cost >= minBudgetCost && cost <= bill.MaxMoney; !isNumber || !inRange {
		d.errorf(n, path, budgetHint, "%s must be an amount of money from 0.000001 to 1000000000, not %s", path, n.describe())
		return
	}
	b.CostNanos = uint64(math.Round(cost * bill.NanosPerUnit))
}

func readBudgetCount(d *decoder, n *node, path string) uint64 {
	count, _ := d.integer(n, path, 1, maxBudgetCount)
	return uint64(count)
}
