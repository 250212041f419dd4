// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestOwnWorkerKeepsNoSecondCopy: a guest's worker does, and the tasks of both get their files.
func TestOwnWorkerKeepsNoSecondCopy(t *testing.T) {
	t.Parallel()
	for name, wantCached := range map[string]int{"owner": 0, "guest": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := shortDir(t)
			project := t.TempDir()
			if name == "guest" {
				open(t, Config{Dir: dir})
			}
			in := open(t, Config{Dir: dir, Worker: true})
			s := client.Submission{Spec: &volleyv1.JobSpec{Name: "j", Run: `test "$(cat a b)" = ab`}}
			for _, file := range []string{"a", "b"} {
				path := filepath.Join(project, file)
				sum := sha256.Sum256([]byte(file))
				if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
					t.Fatal(err)
				}
				s.Files = append(s.Files, path)
				s.Spec.Inputs = append(s.Spec.Inputs, &volleyv1.Input{Path: file, Digest: sum[:], Size: 1})
			}
			r, err := in.Client().Submit(t.Context(), s)
			if err != nil {
				t.Fatal(err)
			}
			if job := wait(t, in.Client(), r.GetJobId()); job.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED {
				t.Errorf("the job: %v", job)
			}
			if cached, _ := filepath.Glob(dir + "/worker/blobs/*-444"); len(cached) != wantCached {
				t.Errorf("the worker has %v, want %d files", cached, wantCached)
			}
		})
	}
}
