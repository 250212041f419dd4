// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyDirectoriesOfTasksMayBeOpen(t *testing.T) {
	t.Parallel()
	for path, wantFailure := range map[string]bool{
		"worker/work/1":                     false,
		"worker/containers/7-1/tmp":         false,
		"containers/7-1/tmp":                false,
		"volley-probe-1/containers/7-1/tmp": false,
		"worker/containers":                 true,
		"volley-probe-1":                    true,
		"worker/output":                     true,
		"coordinator/volley-probe-1":        true,
	} {
		dir := t.TempDir()
		chmod(t, dir, 0o700)
		if err := os.MkdirAll(filepath.Join(dir, path), 0o700); err != nil {
			t.Fatal(err)
		}
		chmod(t, filepath.Join(dir, path), 0o777)
		var r Report
		checkPermissions(t.Context(), &r, dir)
		if r.failedSince(0) != wantFailure {
			t.Errorf("%s is open: want a failure: %t, got %q", path, wantFailure, bad(r))
		}
	}
}
