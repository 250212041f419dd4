// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestPaper runs the example embedded, and on two workers that are deleted before anything is fetched.
func TestPaper(t *testing.T) {
	t.Parallel()
	e := newExample(t, "paper", "")
	read := func(dir, name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	size := sized([]string{"--set", "sweep.params.rate=[0.01, 0.1]", "--set", "sweep.params.hidden=[4]"}, nil)
	e.run(0, "examples/paper/train.yaml", size...)
	e.run(0, "examples/paper/evaluate.yaml")
	best, sum := e.results("train", "--by", "rate,hidden")[0], 0.0
	for _, r := range e.results("train") {
		if r["rate"] == best["rate"] && r["hidden"] == best["hidden"] {
			sum += r.number(t, "val_loss")
		}
	}
	if best["count"] != 3.0 || best["rate"] == 0.01 || math.Abs(best.number(t, "val_loss.mean")-sum/3) > 1e-9 {
		t.Errorf("the best group is %v, and its losses add up to %v", best, sum)
	}
	if score := e.results("evaluate")[0]; score.number(t, "test_accuracy") < 0.9 {
		t.Errorf("the best model has %v", score)
	}
	e.volley(0, "get", "train", "--best", "1")
	e.volley(0, "results", "train", "--plot", "sweep.svg")
	if !strings.Contains(read(e.dir, "sweep.svg"), "val_loss by step") {
		t.Error("the plot has no curves")
	}

	c, workers := newCluster(t), []string{"w1", "w2"}
	c.startCoordinator()
	run := func(args ...string) string {
		stdout, stderr, code := c.run(nil, args...)
		if code != 0 {
			t.Fatalf("%v: exit %d:\n%s%s", args, code, stdout, stderr)
		}
		return stdout
	}
	run(append([]string{"submit", filepath.Join(e.dir, "train.yaml")}, size...)...)
	run("submit", filepath.Join(e.dir, "evaluate.yaml"))
	for _, w := range workers {
		c.startWorker(w)
	}
	run("wait", "evaluate")
	for _, w := range workers {
		c.stopWorker(w)
		if err := os.RemoveAll(filepath.Join(c.dir, w)); err != nil {
			t.Fatal(err)
		}
	}
	run("get", "train", "--best", "1")
	run("results", "train", "--plot", "sweep.svg")
	for _, name := range []string{"model.json", "sweep.svg"} {
		if read(c.dir, name) != read(e.dir, name) {
			t.Errorf("%s of the cluster differs from the embedded one", name)
		}
	}
	if got, want := run("results", "evaluate", "--data-only"), e.volley(0, "results", "evaluate", "--data-only"); got != want {
		t.Errorf("the cluster's evaluation is\n%swant\n%s", got, want)
	}
}
