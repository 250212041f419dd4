// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// listUsedFiles runs a Python program, and then prints the files that it has opened or imported.
const listUsedFiles = `
import glob, os, runpy, sys
import encodings.ascii  # for an image without locales
used = set(glob.glob("/usr/lib/python3/dist-packages/*.pth"))  # were read at the start
sys.addaudithook(lambda event, args: event == "open" and isinstance(args[0], (str, os.PathLike)) and used.add(os.fspath(args[0])))
sys.argv = sys.argv[1:]
runpy.run_path(sys.argv[0], run_name="__main__")
used.update(getattr(module, "__file__", None) or "" for module in list(sys.modules.values()))
print(*(f for f in used if f.startswith("/usr/lib/python3") and os.path.isfile(f)), sep="\n")
`

// TestContainerExample runs the sweep in a stand-in for its public image, made of the files of Debian's
// scikit-learn that one training uses. That training is also what the best score must equal.
func TestContainerExample(t *testing.T) {
	t.Parallel()
	needPython(t, "sklearn", "python3-sklearn")
	const file, system = "examples/container/sweep.yaml", "Stand-in Linux"
	e := newExample(t, "container", "")

	alone := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", listUsedFiles, filepath.Join(e.dir, "train.py"), "--c", "10", "--gamma", "0.001")
	var stderr strings.Builder
	alone.Dir, alone.Env, alone.Stderr = t.TempDir(), []string{systemPath}, &stderr
	used, err := alone.Output()
	if err != nil {
		t.Fatalf("train.py without volley: %v\n%s", err, stderr.String())
	}
	var want row
	if text, err := os.ReadFile(filepath.Join(alone.Dir, "results.json")); err != nil || json.Unmarshal(text, &want) != nil {
		t.Fatalf("results.json without volley: %q, %v", text, err)
	}

	files := imagetest.FileEntries(t, append(strings.Fields(string(used)), "/usr/bin/python3")...)
	files = append(files, imagetest.File("etc/os-release", `PRETTY_NAME="`+system+`"`))
	root := imagetest.WriteDir(t, t.TempDir(), files...)
	run := waittest.Command(t, volley, "run", path.Base(file), "--image", root)
	run.Dir, run.Env = e.dir, append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(e.dir, "config"), "XDG_CACHE_HOME="+t.TempDir(), "VOLLEY_ADDR=")
	if out, err := run.CombinedOutput(); strings.Contains(string(out), "cannot run images") {
		t.Skipf("%s", out)
	} else if err != nil {
		t.Fatalf("volley run: %v\n%s", err, out)
	}

	rows := e.results("svm-sweep", "--sort", "metric")
	var errorRates []float64
	for _, r := range rows {
		errorRates = append(errorRates, 1-r.number(t, "accuracy"))
		if r["system"] != system || r["sklearn"] != want["sklearn"] {
			t.Errorf("a task did not run in the image: %v", r)
		}
	}
	if len(rows) != 3 || !slices.IsSorted(errorRates) || errorRates[0] > 0.035 || errorRates[2] < 0.1 {
		t.Fatalf("the ranking is %v", rows)
	}
	if best := rows[0]; best.number(t, "gamma") != 0.001 || best["accuracy"] != want["accuracy"] {
		t.Errorf("the best point is %v; without volley gamma=0.001 gives %v", best, want)
	}
}
