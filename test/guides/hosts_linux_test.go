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

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/guidetest"
	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// awaitLaptopHook holds a task until the laptop has left, and has the task note its end. A shell does both, so that
// Volley takes neither file for an input.
const awaitLaptopHook = `import atexit, os
os.system("cd; touch task-began; until ls | grep -q laptop-left; do sleep 0.1; done")
atexit.register(os.system, "cd; mktemp ended.XXXXXX")
`

const scoreModel = `import numpy, pickle
rows = numpy.loadtxt("data/test.csv", delimiter=",")
print(pickle.load(open("model.pkl", "rb")).score(rows[:, :-1], rows[:, -1]))`

// TestHosts follows docs/machines/ssh.md. The hosts have no internet, so pip's settings name a folder of wheels.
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
		hosts := []*hoststest.Host{lab.AddHost("gpu1"), lab.AddHost("gpu2"), lab.AddHost("gpu3")}
		installPythonOn(python, hosts...)
		before := listFilesOn(hosts...)
		laptop := newLaptop(t, lab)
		submitAndLeave(laptop, "ssh:gpu1,gpu2", hosts[:2]...)
		followSecondWeek(laptop, newLaptop(t, lab), newLaptop(t, lab), hosts)
		wantNothingOfVolley(t, before, hosts...)
	})
	t.Run("slurm", func(t *testing.T) {
		lab := hoststest.New(t)
		login := lab.AddSlurm("login")
		installPythonOn(python, login, lab.Host("n1"), lab.Host("n2"))
		before := listFilesOn(login)
		laptop := newLaptop(t, lab)
		submitAndLeave(laptop, "slurm:login", login)
		t.Log(laptop.run("volley rm --hosts"))
		wantNothingOfVolley(t, before, login)
	})
}

// installPythonOn gives hosts the Python of an environment's bin folder, since they cannot download it.
func installPythonOn(bin string, hosts ...*hoststest.Host) {
	for _, host := range hosts {
		host.InstallPython(filepath.Join(bin, "python"))
	}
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
	waittest.Until(w.t, "the end of all tasks", func() bool { return countEndedTasks(hosts) >= points })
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

func countEndedTasks(hosts []*hoststest.Host) (ended int) {
	for _, host := range hosts {
		marks, _ := filepath.Glob(host.Path(hoststest.Home) + "/ended.*")
		ended += len(marks)
	}
	return ended
}

// followSecondWeek goes on after submitAndLeave. The test's tasks take a whole host, so that some wait for the third.
func followSecondWeek(laptop, secondLaptop, secondProject *workspace, hosts []*hoststest.Host) {
	const points = 9
	const flags = " --machine-cpus 1 --worker-arg=--notices=none'"
	const submit = "volley submit sweep.yaml --set 'sweep.params.cost=[30, 100, 300]' --on 'ssh:gpu1,gpu2"
	t := laptop.t
	for _, host := range hosts {
		host.Run("rm -f laptop-left ended.*")
	}
	job := laptop.run(submit + flags + " -o name")
	if joined := laptop.run(submit + ",gpu3" + flags + " -o name"); joined != job {
		t.Fatalf("with a third host, the submit gives job %s, want %s", joined, job)
	}
	waittest.File(t, hosts[2].Path(hoststest.Home+"/task-began"))

	secondProject.project = filepath.Join(secondProject.home, "other")
	secondProject.must(os.Mkdir(secondProject.project, 0o700))
	secondProject.must(os.WriteFile(secondProject.project+"/job.yaml", []byte("name: other\nrun: echo another project\n"), 0o600))
	secondProject.run("volley submit job.yaml --on 'ssh:gpu1,gpu3" + flags)

	secondLaptop.run("cp -r " + laptop.project + "/train.py " + laptop.project + "/data .")
	secondLaptop.run("volley attach gpu1")
	if joined := secondLaptop.run(submit + flags + " -o name"); joined != job {
		t.Fatalf("on the second laptop, the submit gives job %s, want %s", joined, job)
	}
	if err := laptop.command("volley rm --hosts").Run(); err == nil {
		t.Fatal("the hosts were cleaned while a job ran")
	}
	for _, host := range hosts {
		host.Run("touch laptop-left")
	}
	secondLaptop.run("volley wait sweep")
	secondLaptop.run("volley get sweep --best 1")
	secondLaptop.run("test -s model.pkl")
	if ended := countEndedTasks(hosts); ended != points {
		t.Errorf("%d tasks have run, want %d", ended, points)
	}

	t.Log(laptop.run("volley du"))
	laptop.run("volley recall")
	t.Log(laptop.run("volley rm --hosts"))
	hosts[0].Run("test -x .cache/volley/bin/*/volley; test -d .cache/volley/host-cache")
	secondProject.run("volley wait other")
	secondProject.run("volley recall")
	t.Log(secondProject.run("volley rm --hosts"))
	if out := secondProject.run("volley logs other"); out != "another project" {
		t.Errorf("the second project's job has printed %q", out)
	}
}

// listFilesOn returns the user's files and folders, without those of awaitLaptopHook.
func listFilesOn(hosts ...*hoststest.Host) map[string]string {
	files := map[string]string{}
	for _, host := range hosts {
		files[host.Name] = host.RunAsRoot("find /home /tmp /var/tmp /dev/shm /run -user " + hoststest.User + " ! -name laptop-left ! -name task-began ! -name 'ended.*' | sort")
	}
	return files
}

func wantNothingOfVolley(t *testing.T, before map[string]string, hosts ...*hoststest.Host) {
	t.Helper()
	if diff := cmp.Diff(before, listFilesOn(hosts...)); diff != "" {
		t.Error("the hosts have other files than at first:", diff)
	}
	for _, host := range hosts {
		if left := host.Processes("/volley "); len(left) > 0 {
			t.Errorf("%s still runs %v", host.Name, left)
		}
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
	if !strings.Contains(readFromTree(t, "docs/machines/ssh.md"), "```yaml\n"+readFromTree(t, "examples/hosts/sweep.yaml")+"```") {
		t.Error("the page does not show examples/hosts/sweep.yaml")
	}
}
