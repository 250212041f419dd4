// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"
	"time"
)

// TestOnlyNewEventsNeedNoClock: this machine's may be ahead of the coordinator's.
func TestOnlyNewEventsNeedNoClock(t *testing.T) {
	t.Parallel()
	var o eventsOptions
	if req, err := o.listRequest(time.Now().Add(time.Hour), true); err != nil || req.GetSince() != 0 || !o.onlyNew {
		t.Errorf("--since 0s asks for %v, %v", req, err)
	}
}
