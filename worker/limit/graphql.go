// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"
)

// graphQLError is an error in a GraphQL response.
type graphQLError struct {
	Type       string // of GitHub
	Extensions struct{ Code string }
}

// graphQLRefusal is parseRefusal for GraphQL, which reports throttling with status 200. For Shopify the
// pause is computed from the query's cost, the available budget and its restore rate.
func graphQLRefusal(resp *http.Response) (refused bool, hold time.Duration) {
	if r := resp.Request; r == nil || r.Method != http.MethodPost || !strings.HasPrefix(path.Base(r.URL.Path), "graphql") {
		return false, 0
	}
	var answer struct {
		Errors     []graphQLError
		Extensions struct {
			Cost struct {
				Requested float64 `json:"requestedQueryCost"`
				Throttle  struct {
					Available float64 `json:"currentlyAvailable"`
					Rate      float64 `json:"restoreRate"`
				} `json:"throttleStatus"`
			}
		}
	}
	if json.Unmarshal(peekData(resp), &answer) != nil || !slices.ContainsFunc(answer.Errors, func(e graphQLError) bool {
		return e.Type == "RATE_LIMITED" || e.Type == "RATE_LIMIT" || e.Extensions.Code == "THROTTLED"
	}) {
		return false, 0
	}
	if c := answer.Extensions.Cost; c.Throttle.Rate > 0 {
		hold, _ = holdOf((c.Requested-c.Throttle.Available)/c.Throttle.Rate, time.Second, time.Time{})
	}
	return true, hold
}
