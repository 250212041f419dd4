// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// detachedJob has tasks that wait for ~/go, and note their end in ~/done.
const detachedJob = `name: away
array: 4
run: |
  (cd; touch began; until [ -e go ]; do sleep 0.2; done; echo {index} >> done)
  echo model {index} | tee model.txt
outputs: {files: [model.txt], to: "models/{index}"}
results: {to: table, format: jsonl}
`

const detachedFlags = " --machine-cpus 1 --worker-arg=--notices=none"

func newLaptopUser(t *testing.T, lab *hoststest.Lab) hostsUser {
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	u.write("job.yaml", detachedJob)
	u.write("local.yaml", "name: local\narray: 2\nrun: echo task {index}\n")
	return u
}

func wantRefusal(u hostsUser, status int, want string, args ...string) {
	u.t.Helper()
	if _, errs, code := u.run(nil, args...); code != status || !strings.Contains(errs, want) {
		u.t.Fatalf("%v: exit %d, want %d and %q:\n%s", args, code, status, want, errs)
	}
}

func countDoneOn(hosts ...*hoststest.Host) (n int) {
	for _, h := range hosts {
		text, _ := os.ReadFile(h.Path(hoststest.Home + "/done"))
		n += strings.Count(string(text), "\n")
	}
	return n
}

func wantDeliveredFiles(u hostsUser) {
	u.t.Helper()
	model, _ := os.ReadFile(u.dir + "/models/3/model.txt")
	if parts, _ := filepath.Glob(u.dir + "/table/*.jsonl"); string(model) != "model 3\n" || len(parts) == 0 {
		u.t.Errorf("the folder has the model %q and the table %v", model, parts)
	}
}

func TestSubmitAndLeave(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	gpu1, gpu2, u := lab.AddHost("gpu1"), lab.AddHost("gpu2"), newLaptopUser(t, lab)
	gpu1.WriteFile(hoststest.Home+"/.bashrc", "printf welcome\n")
	gpu1.Install(volley) // copying it costs seconds, and the other test does that
	gpu2.Install(volley)
	const on = "ssh:gpu1,gpu2 --binary volley" + detachedFlags
	u.mustRun("run", "local.yaml")
	u.wantOutput("job 2 submitted", "submit", "job.yaml", "--on", on)
	waittest.File(t, gpu1.Path(hoststest.Home+"/began"))
	waittest.File(t, gpu2.Path(hoststest.Home+"/began"))
	u.wantOutput("task 1", "logs", "1:1")
	wantRefusal(u, 5, "job 2 has not ended", "recall")
	u.wantOutput("2 done before, 1 new", "run", "local.yaml", "--set", "array=3")

	// The task of the other host outlives a reboot of the first, and the rest needs no laptop.
	gpu1.Reboot()
	u.wantOutput("away", "ls")
	for _, h := range []*hoststest.Host{gpu1, gpu2} {
		h.Cut()
		h.Run("touch go")
	}
	wantRefusal(u, 3, "the coordinator of this folder is on gpu1", "ls")
	waittest.Until(t, "the end of all processes on the hosts", func() bool { return len(gpu1.Processes("volley"))+len(gpu2.Processes("volley")) == 0 })
	if n := countDoneOn(gpu1, gpu2); n != 4 {
		t.Fatalf("%d tasks have run to their end, want 4", n)
	}
	gpu1.Restore()
	u.mustRun("wait", "2")
	wantDeliveredFiles(u)
	u.wantOutput("4 done before", "run", "job.yaml")
	gpu1.Cut()
	u.wantOutput("model 2", "logs", "2:2")

	gpu1.Restore()
	gpu2.Restore()
	gpu2.Isolate()
	wantRefusal(u, 5, "gpu2 cannot reach gpu1", "submit", "job.yaml", "--on", on)
	gpu1.LimitDisk(hoststest.Home+"/.local/state", 16<<10)
	wantRefusal(u, 3, "no space left", "submit", "job.yaml", "--on", on)
	u.wantOutput("away", "ls")

	old := u.dir
	u.dir = t.TempDir() + "/renamed"
	if err := os.Rename(old, u.dir); err != nil {
		t.Fatal(err)
	}
	u.mustRun("wait", "2")
	wantDeliveredFiles(u)
	if _, err := os.Stat(old); err == nil {
		t.Errorf("files were delivered to the old path %s", old)
	}
}

func TestSubmitThroughLoginNode(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	login, u := lab.AddSlurm("login"), newLaptopUser(t, lab)
	u.mustRun("run", "local.yaml")
	u.mustRun("submit", "job.yaml", "--on", "slurm:login --max 1"+detachedFlags)
	login.Cut()
	login.Run("touch go")
	waittest.Until(t, "all tasks", func() bool { return countDoneOn(login) == 4 })
	login.Restore()
	u.mustRun("wait", "away")
	wantDeliveredFiles(u)
	u.wantOutput("2 done before", "run", "local.yaml", "--on", "slurm:login"+detachedFlags)

	// Large data does not come back, and is still there after the next move.
	if err := os.Truncate(u.write("big.bin", "large"), 65<<20); err != nil {
		t.Fatal(err)
	}
	u.mustRun("run", u.write("big.yaml", "name: big\nrun: head -c 5 big.bin\n"), "--on", "slurm:login"+detachedFlags)
	u.mustRun("recall")
	blobs, _ := os.ReadDir(u.dir + "/.volley/coordinator/blobs")
	for _, blob := range blobs {
		if info, err := blob.Info(); err != nil || info.Size() > 1<<20 {
			t.Errorf("the blob %s has come back: %v", blob.Name(), err)
		}
	}
	before := u.mustRun("ls", "-o", "name")
	login.Run("chmod -R u+w .cache/volley/host-cache; rm -rf .cache/volley/host-cache")
	u.mustRun("rerun", "--all", "big")
	u.mustRun("wait", "big")
	u.wantOutput("large", "logs", "big")
	u.mustRun("submit", "--reuse", "local.yaml", "--on", "slurm:login"+detachedFlags)

	login.Cut()
	wantRefusal(u, 3, "volley recall --help", "run", "local.yaml")
	u.mustRun("recall", "--abandon")
	if jobs := u.mustRun("ls", "-o", "name"); jobs != before {
		t.Errorf("the jobs are %q, want those from before the move: %q", jobs, before)
	}
}
