// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

// Two projects have their own state directories, and jobs of one name and number.
func TestResultTableOfAnotherProject(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	server.Bucket("lab")
	first, second := newFolder(t), newFolder(t)
	first.env, second.env = server.Env(), server.Env()
	for _, to := range []string{t.TempDir(), "s3://lab/scores"} {
		job := "array: 2\nrun: 'true'\nresults: {format: jsonl, to: '" + to + "'}\n"
		first.write("eval.yaml", job)
		second.write("eval.yaml", job)
		wantExitAndText(first, 0, "", "run", "eval.yaml")
		wantExitAndText(second, 1, first.dir, "run", "eval.yaml")
		wantExitAndText(first, 0, "", "run", "eval.yaml", "--set", "array=1")
	}

	// A table inside a project is copied with it.
	wantExitAndText(first, 0, "", "run", "eval.yaml", "--set", "results.to=out")
	if err := os.CopyFS(filepath.Join(second.dir, "out"), os.DirFS(filepath.Join(first.dir, "out"))); err != nil {
		t.Fatal(err)
	}
	wantExitAndText(second, 0, "", "run", "eval.yaml", "--set", "results.to=out", "--set", "array=1")
	wantTableRows(t, second.dir, `{"index":0}`)
}
