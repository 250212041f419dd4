// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestOnlyAbandonedLayoutsAreRemoved(t *testing.T) {
	t.Parallel()
	var site imageSite
	site.Home = t.TempDir()
	parent := filepath.Join(site.Home, layoutsDir)
	foreigntest.Plant(t, parent, "9999999-torch.sif", "9999999-05/torch.sif")
	abandoned := filepath.Join(parent, "9999999-123456789") // no process has such an id
	if err := os.Mkdir(abandoned, 0o700); err != nil {
		t.Fatal(err)
	}
	site.removeAbandoned()
	if _, err := os.Stat(abandoned); err == nil {
		t.Error("the layout of a killed process stays")
	}
}
