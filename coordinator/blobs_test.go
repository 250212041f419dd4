// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestCommandsCollectOnceInAnInterval(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		isCommand bool
		ago       time.Duration // 0: never
		isDue     bool
	}{
		"first command":          {isCommand: true, isDue: true},
		"command soon after":     {isCommand: true, ago: time.Minute},
		"command long after":     {isCommand: true, ago: 2 * blobInterval, isDue: true},
		"the clock was set back": {isCommand: true, ago: -2 * blobInterval, isDue: true},
		"server after a command": {ago: time.Minute, isDue: true},
	} {
		c := &Config{DataDir: t.TempDir(), HoldSchedules: tt.isCommand}
		if tt.ago != 0 {
			path := filepath.Join(c.DataDir, collectedFile)
			at := time.Now().Add(-tt.ago)
			must(t, os.WriteFile(path, nil, 0o600))
			must(t, os.Chtimes(path, at, at))
		}
		if left := timeToCollection(c); (left <= 0) != tt.isDue {
			t.Errorf("%s: it collects in %v", name, left)
		}
	}
}
