// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// handOnFlow leaves the word BULK, which its text lacks, in an output, an input, a checkpoint and a log.
const handOnFlow = `
steps:
  make: {run: "yes bulk | head -c 100000 | tr a-z A-Z > made", outputs: [made]}
  use: {run: "cp made checkpoint/; cat made", checkpoint: {}, inputs: [{job: make, files: [made]}]}
`

func filesWithBulk(dir string) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			content, _ := os.ReadFile(path) // it may have gone
			if bytes.Contains(content, []byte("BULK\nBULK")) {
				paths = append(paths, path)
			}
		}
		return nil
	})
	return paths
}

func removeAndAwaitNoBulk(c *cluster) {
	c.t.Helper()
	if copies := filesWithBulk(c.dir); len(copies) < 4 {
		c.t.Fatalf("before rm there are only %v", copies)
	}
	wantRun(c, 0, "rm flow")
	defer func() { c.t.Log("left:", filesWithBulk(c.dir)) }()
	waittest.Until(c.t, "all copies are gone", func() bool { return len(filesWithBulk(c.dir)) == 0 })
}

func TestRmFreesCoordinatorsAndWorker(t *testing.T) {
	t.Parallel()
	c := newThree(t.Context(), t, nil, nil)
	c.worker("w1", volley)
	c.write("flow.yaml", handOnFlow)
	wantRun(c.cluster, 0, "run flow.yaml")
	c.killWorker("w1") // the next process does not know whose the cached files are
	c.worker("w1", volley)
	wantRun(c.cluster, 0, "run -- true")
	wantRun(c.cluster, 0, "du", "coordinator c", "node w1", "file-cache", "CHECKPOINTS")
	removeAndAwaitNoBulk(c.cluster)
}

func TestRmFreesStore(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	store := filepath.Join(c.dir, "store")
	must(t, os.Mkdir(store, 0o700))
	c.vars = []string{"VOLLEY_STORE=" + store}
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("w")
	c.vars = nil
	c.write("flow.yaml", handOnFlow)
	for range 2 { // the same content again
		wantRun(c, 0, "run flow.yaml")
		wantRun(c, 0, "du", "outputs", "checkpoints")
		wantRun(c, 0, "checkpoint get flow.use "+t.TempDir()+"/got --store "+store)
		removeAndAwaitNoBulk(c)
	}
}

func TestSpaceOfOthers(t *testing.T) {
	t.Parallel()
	c := newTwoUsers(t, 1)
	c.write("train.yaml", "run: echo weights > model.pt\noutputs: [model.pt]\n")
	c.must("ann", "run", "train.yaml")
	if got := c.must("bob", "du"); !strings.Contains(got, "(private jobs of ann)") || strings.Contains(got, "OUTPUTS") {
		t.Errorf("a colleague sees:\n%s", got)
	}
	if got := c.must("ann", "du"); !strings.Contains(got, "train") || !strings.Contains(got, "OUTPUTS") {
		t.Errorf("the owner sees:\n%s", got)
	}
}
