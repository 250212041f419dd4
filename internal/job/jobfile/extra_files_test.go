// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/sharding"
)

func TestExtraFiles(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"main.py": "open('data/train.bin')\nopen('scores.csv', 'w')\n", "README.md": "", "lib/plugin.py": "", "untracked.txt": "",
		"data/train.bin": "", "data/meta.pkl": "", "data/hf_token.txt": "", "data/deploy": "-----BEGIN PRIVATE KEY-----", "data/.hidden": "",
		".env": "", "lib/login.ini": "key=made-up-value", "scores.csv": "", "model.pt": "", "results.json": "", "old/a": "", ".volleyignore": "old/\n",
	})
	git := waittest.Command(t, "sh", "-c", "git init -q && git add main.py README.md lib .env scores.csv model.pt results.json old")
	git.Dir = dir
	if out, err := git.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for limit, want := range map[int]string{100: "README.md lib/plugin.py data/meta.pkl", 3: "data/meta.pkl"} {
		getenv := func(name string) (string, bool) { return "made-up-value", name == "KEY" }
		l := loadIn(t, dir, "command: [python3, main.py]\noutputs: [model.pt]\nsecrets: [KEY]\n", Options{SnapshotFiles: limit, Getenv: getenv})
		identity, found := sharding.JobIdentity(l.Spec), len(l.Inputs)
		if err := l.TrackReads(t.Context(), TrackingOptions{}); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(names(l)[found:], " ")
		if got != want || sharding.JobIdentity(l.Spec) != identity {
			t.Errorf("at most %d files: got %q, want %q and the same identity", limit, got, want)
		}
	}
}
