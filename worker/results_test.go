// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// In a directory that tasks share nobody knows whose results.json it is.
func TestSharedResults(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for i, r := range newSite(t, 1).run(&volleyv1.JobSpec{Run: `echo '{"a": 1}' > results.json`, Workdir: dir}, 2) {
		if r.reason != "" || r.output != "" {
			t.Errorf("task %d: %+v; want no result", i, r)
		}
	}
}
