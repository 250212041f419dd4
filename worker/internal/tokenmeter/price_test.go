// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFindPrice(t *testing.T) {
	t.Parallel()
	prices := []*volleyv1.Price{{Model: "big-mini*"}, {Model: "models/big*"}, {Model: "big"}, {Model: "small"}, {}}
	for model, want := range map[string]int{"big-mini-2": 0, "big-2": 1, "big": 2, "models/small": 3, "small-2": 4, "": 4} {
		if got := FindPrice(prices, model); got != prices[want] {
			t.Errorf("%q has the price %v", model, got)
		}
	}
	if got := FindPrice(prices[:4], "other"); got != nil {
		t.Errorf("an unknown model has the price %v", got)
	}
}

func TestCostNanos(t *testing.T) {
	t.Parallel()
	price := &volleyv1.Price{Input: 1, Cached: 0.1, CacheWrite: 10, Output: 100, Request: 0.005}
	if got := CostNanos(price, Usage{1, 2, 3, 4}); got != 5_431_200 {
		t.Errorf("it costs %d", got)
	}
}
