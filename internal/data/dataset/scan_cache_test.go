// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestScanCacheTrimsOnlyScans(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "may.csv", "new-records")
	scanCache(dir).trim(0)
}
