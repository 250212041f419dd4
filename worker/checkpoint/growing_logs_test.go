// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

// TestGrowingLogs: of the files that change at each scan, only logs stop counting as a save under way.
func TestGrowingLogs(t *testing.T) {
	t.Parallel()
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var logs growingLogs
	for i, want := range []string{"", "train.log ", "metrics.csv train.log "} {
		now, lines := time.Unix(int64(100+i), 0), strings.Repeat("1,2\n", 3+i)
		for name, text := range map[string]string{"train.log": lines, "metrics.csv": lines, "state.json": lines, "model": "\x00" + lines, "weights.txt": now.String() + lines} {
			err = errors.Join(err, overwrite(root.Name(), name, text), root.Chtimes(name, now, now))
		}
		files, listErr := listTree(root)
		logs = logs.afterScan(root, files, now)
		got := ""
		for _, f := range files {
			if f.isLog {
				got += f.path + " "
			}
		}
		if err := errors.Join(err, listErr); err != nil || got != want {
			t.Errorf("scan %d: logs %q, want %q: %v", i, got, want, err)
		}
	}
}
