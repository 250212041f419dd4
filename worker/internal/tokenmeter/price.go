// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"math"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FindPrice returns the price that names the model, or else the longest pattern that matches, or else the one
// without a model. It returns nil if there is none.
func FindPrice(prices []*volleyv1.Price, model string) (best *volleyv1.Price) {
	model = strings.TrimPrefix(model, "models/") // as Gemini's requests may write it
	longest := 0
	for _, p := range prices {
		name := strings.TrimPrefix(p.GetModel(), "models/")
		if name == model {
			return p
		}
		prefix, isPattern := strings.CutSuffix(name, "*")
		matches := name == "" || (isPattern && strings.HasPrefix(model, prefix))
		if matches && len(name) >= longest {
			longest = len(name)
			best = p
		}
	}
	return best
}

// MaxNanos is the most that a request costs, so that an absurd amount does not overflow.
const MaxNanos = 1e18

// CostNanos returns the cost of one request in billionths of the currency; 0 for a nil price.
func CostNanos(p *volleyv1.Price, u Usage) uint64 {
	millionths := float64(u.Input)*p.GetInput() + float64(u.Cached)*p.GetCached() + float64(u.CacheWrite)*p.GetCacheWrite() + float64(u.Output)*p.GetOutput()
	return uint64(min(math.Round(millionths*1e3+p.GetRequest()*1e9), MaxNanos))
}
