// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"context"
	"time"
)

// LimitSource is the source name of Config.End. Its notice comes at startup, long before the end,
// unlike those that announce a decision.
const LimitSource = "limit"

// limitSource gives the notice of Config.End.
type limitSource struct{ end time.Time }

func (s *limitSource) Name() string { return LimitSource }

// Watch reports the notice once, since it never changes.
func (s *limitSource) Watch(_ context.Context, notify func([]Notice)) {
	notify([]Notice{{ID: "end", Kind: Deadline, Reason: "its time limit", At: s.end}})
}
