// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCollectionWaitsADayAfterARestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, want := range []time.Duration{0, 24 * time.Hour} {
			began, waited := time.Now(), time.Duration(-1)
			afterRestoreGrace(t.Context(), dir, func() { waited = time.Since(began) })
			if waited != want {
				t.Errorf("the collection began after %v, want %v", waited, want)
			}
			if err := MarkRestored(dir); err != nil {
				t.Fatal(err)
			}
		}
	})
}
