// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestForecastCountsEachDimension(t *testing.T) {
	t.Parallel()
	b := &volleyv1.Bill{Requests: 7, InputTokens: 1, CacheWriteTokens: 20, CachedTokens: 300, OutputTokens: 4000}
	for dimension, want := range map[string]uint64{"requests": 7, "tokens": 4321, "tokens.input": 21, "tokens.cached": 300, "tokens.output": 4000, "pages": 0} {
		if got := amountUnder(&volleyv1.Rate{Dimension: dimension}, b); got != want {
			t.Errorf("%s: %d, want %d", dimension, got, want)
		}
	}
}
