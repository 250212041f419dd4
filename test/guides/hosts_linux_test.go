// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/guidetest"
	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// awaitLaptopHook holds a task until the laptop has left, and has the task note its end. A shell does both, so that
// Volley takes neither file for an input.
const awaitLaptopHook = `import atexit, os
os.system("cd; until ls | grep -q laptop-left; do sleep 0.1; done")
atexit.register(os.system, "cd; mktemp ended.XXXXXX")
`

const scoreModel = `import numpy, pickle
rows = numpy.loadtxt("data/test.csv", delimiter=",")
print(pickle.load(open("model.pkl", "rb")).score(rows[:, :-1], rows[:, -1]))`

// TestHosts follows docs/hosts.md. The hosts have no internet, so pip's settings name a folder of wheels.
func TestHosts(t *testing.T) {
	const requirements = "../../examples/hosts/requirements.txt"
	python, wheels, bin := guidetest.Python(t, requirements), t.TempDir(), t.TempDir()
	guidetest.RunOnline(t, filepath.Join(python, "python"), "-m", "pip", "download", "--quiet", "-d", wheels, "-r", requirements)
	if err := buildtest.Build(t.Context(), filepath.Join(bin, "volley"), "cmd/volley"); err != nil {
		t.Fatal(err)
	}
	newLaptop := func(t *testing.T, lab *hoststest.Lab) *workspace {
		w := newWorkspace(t, "hosts", lab.Env...)
		w.env = append(w.env, "PATH="+bin+":"+python+":"+w.run("printenv PATH"), "VIRTUAL_ENV="+filepath.Dir(python), "PIP_NO_INDEX=1", "PIP_FIND_LINKS="+wheels)
		return w
	}
	t.Run("ssh", func(t *testing.T) {
		lab := hoststest.New(t)
		submitAndLeave(newLaptop(t, lab), "ssh:gpu1,gpu2", lab.AddHost("gpu1"), lab.AddHost("gpu2"))
	})
	t.Run("slurm", func(t *testing.T) {
		lab := hoststest.New(t)
		submitAndLeave(newLaptop(t, lab), "slurm:login", lab.AddSlurm("login"))
	})
}

func submitAndLeave(w *workspace, target string, hosts ...*hoststest.Host) {
	const points = 9
	w.must(os.WriteFile(filepath.Join(w.project, "train.py"), []byte(awaitLaptopHook+readFromTree(w.t, "examples/hosts/train.py")), 0o600))
	w.run("python make_data.py")
	w.run("volley submit sweep.yaml --on '" + target + " --worker-arg=--notices=none'")
	killProcessesIn(w.project)
	for _, host := range hosts {
		host.Cut()
		host.Run("touch laptop-left")
	}
	waittest.Until(w.t, "the end of all tasks", func() bool {
		ended := 0
		for _, host := range hosts {
			marks, _ := filepath.Glob(host.Path(hoststest.Home) + "/ended.*")
			ended += len(marks)
		}
		return ended >= points
	})
	for _, host := range hosts {
		host.Restore()
	}
	w.t.Log(w.run("volley wait sweep"))
	w.run("volley get sweep --best 1")
	shown := parseNumber(w, w.readRows("volley results sweep --sort metric")[0]["accuracy"])
	if measured := parseNumber(w, w.run("python -c '"+scoreModel+"'")); measured < 0.95 || math.Abs(measured-shown) > 1e-6 {
		w.t.Errorf("the fetched model has the accuracy %v, and the best task %v", measured, shown)
	}
	w.run(`touch "$HOME/laptop-left"`)
	if out := w.run("volley run sweep.yaml 2>&1"); !strings.Contains(out, "9 done before") {
		w.t.Errorf("a local run trains again:\n%s", out)
	}
}

// killProcessesIn kills the processes whose working directory is dir or below it.
func killProcessesIn(dir string) {
	for pid := range hoststest.Processes("") {
		if cwd, _ := os.Readlink("/proc/" + strconv.Itoa(pid) + "/cwd"); strings.HasPrefix(cwd+"/", dir+"/") {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
		}
	}
}

//test:quick
func TestHostsPageShowsTheJobFile(t *testing.T) {
	if !strings.Contains(readFromTree(t, "docs/hosts.md"), "```yaml\n"+readFromTree(t, "examples/hosts/sweep.yaml")+"```") {
		t.Error("the page does not show examples/hosts/sweep.yaml")
	}
}
