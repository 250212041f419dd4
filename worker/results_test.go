// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"os"
	"path/filepath"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// In a directory that tasks share nobody knows whose results.json it is: that is said, and one
// that was there before is none of theirs.
func TestSharedResults(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		run  string
		want string
	}{
		{"echo '{\"a\": 1}' > results.json", `results.json is not read in a workdir that tasks share: write to the file $VOLLEY_RESULTS_JSON`},
		{"true", ""},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "results.json"), []byte(`{"old": 1}`), 0o600); err != nil {
			t.Fatal(err)
		}
		for i, r := range newSite(t, 1).run(&volleyv1.JobSpec{Run: tt.run, Workdir: dir}, 2) {
			if r.reason != tt.want || r.output != "" {
				t.Errorf("%s: task %d: %+v; want the remark %q", tt.run, i, r, tt.want)
			}
		}
	}
}
