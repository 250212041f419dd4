// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"context"
	"time"
)

// LimitSource is the name of the source of Config.End: its notice comes at the beginning, long
// before the end, and not when something has been decided.
const LimitSource = "limit"

// limitSource gives the notice of Config.End.
type limitSource struct{ end time.Time }

func (s *limitSource) Name() string { return LimitSource }

// Watch tells it once: nothing can change it.
func (s *limitSource) Watch(_ context.Context, tell func([]Notice)) {
	tell([]Notice{{ID: "end", Kind: Deadline, Reason: "its time limit", At: s.end}})
}
