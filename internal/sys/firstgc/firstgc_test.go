// SPDX-License-Identifier: Apache-2.0

package firstgc

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

func gcPercent() uint64 {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func TestOnlyOneCollectionIsDelayed(t *testing.T) {
	collectUntil := func(done func(percent uint64) bool) {
		waittest.Until(t, "the usual GOGC", func() bool {
			runtime.GC()
			return done(gcPercent())
		})
	}
	collectUntil(func(percent uint64) bool { return percent != firstPercent }) // that of init
	const usual = 150
	defer debug.SetGCPercent(debug.SetGCPercent(usual))
	delayOneCollection()
	if got := gcPercent(); got != firstPercent {
		t.Errorf("GOGC before a collection is %d, want %d", got, firstPercent)
	}
	collectUntil(func(percent uint64) bool { return percent == usual })
}
