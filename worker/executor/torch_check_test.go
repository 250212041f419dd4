// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"os"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFindOwnEnvironment(t *testing.T) {
	t.Parallel()
	active := t.TempDir()
	if err := cmp.Or(os.Mkdir(active+"/bin", 0o755), os.WriteFile(active+"/bin/python3", nil, 0o755)); err != nil {
		t.Fatal(err)
	}
	for run, want := range map[string]string{
		"python3 t.py":                         active,
		".venv/bin/torchrun t.py":              "/project/.venv",
		". /envs/a/bin/activate; python3 t.py": "/envs/a",
		"conda run -n other python t.py":       "",
		"pip install torch; python3 t.py":      "",
	} {
		if got := findOwnEnvironment(&volleyv1.JobSpec{Run: run, SubmitDir: "/project"}, active+"/bin"); got != want {
			t.Errorf("%s: got %q, want %q", run, got, want)
		}
	}
}
