// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSubmitDirBeside(t *testing.T) {
	t.Parallel()
	old := t.TempDir()
	for _, tt := range []struct{ stateDir, submitDir, want string }{
		{old + "/.volley", old, "/new"},
		{old + "/.volley", old + "/jobs/vision", "/new/jobs/vision"},
		{old + "/jobs/.volley", old, ""},
		{"", old, ""},
	} {
		spec := &volleyv1.JobSpec{SubmitDir: tt.submitDir}
		(&Projects{StateDir: tt.stateDir}).Describe(t.Context(), spec)
		if got := SubmitDirBeside(spec, "/new/.volley"); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
