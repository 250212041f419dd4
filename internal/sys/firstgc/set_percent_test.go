// SPDX-License-Identifier: Apache-2.0

package firstgc

import (
	"runtime/debug"
	"testing"
)

func TestSetPercentOutlastsTheFirstCollection(t *testing.T) {
	for ofUser, want := range map[string]int{"": 40, "100": 100} {
		t.Setenv("GOGC", ofUser)
		SetPercent(40)
		restorePercent(100)
		later.Lock()
		later.percent = 0
		got := debug.SetGCPercent(100)
		later.Unlock()
		if got != want {
			t.Errorf("with GOGC=%q it is %d, want %d", ofUser, got, want)
		}
	}
}
