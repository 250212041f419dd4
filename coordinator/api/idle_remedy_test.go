// SPDX-License-Identifier: Apache-2.0

package api

import (
	"strings"
	"testing"
	"time"
)

func TestIdleGPUsArePromisedOnlyWhatHappens(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ areRanks, allAreIdle, isReclaimed bool }{{false, false, true}, {true, true, true}, {true, false, false}} {
		got := adviseOnIdleGPUs(gpuHolders{areRanks: c.areRanks, reclaim: time.Minute}, c.allAreIdle)
		if strings.Contains(got, "reclaims them after") != c.isReclaimed || strings.Contains(got, "silenceTimeout") == c.isReclaimed {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
