// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// hostsUser has SSH hosts or a Slurm, and a folder.
type hostsUser struct {
	*cluster
	// workerFlags are flags of a pool. They put the folder into the command lines of its workers.
	workerFlags string
}

func newHostsUser(t *testing.T, kind string, env []string) hostsUser {
	c := newCluster(t)
	c.vars = env
	flags := " --worker-arg=--notices=none --worker-arg=--task-user=none --worker-arg=--data=" + c.dir + "/launched"
	if kind != "ssh" {
		flags += " --join 127.0.0.1"
	}
	return hostsUser{c, flags}
}

func (u hostsUser) mustRun(args ...string) string {
	u.t.Helper()
	out, errs, code := u.run(nil, args...)
	if code != 0 {
		u.t.Fatalf("%v: exit %d\n%s%s", args, code, out, errs)
	}
	return out
}

func (u hostsUser) wantOutput(want string, args ...string) {
	u.t.Helper()
	if got := u.mustRun(args...); !strings.Contains(got, want) {
		u.t.Errorf("%v lacks %q:\n%s", args, want, got)
	}
}

// awaitNothingLeft waits until the workers are gone with their files, and those of pilots.
func (u hostsUser) awaitNothingLeft(cache string) {
	waittest.Until(u.t, "the end of all workers", func() bool {
		data, _ := os.ReadDir(u.dir + "/launched")
		pilots, _ := os.ReadDir(cache + "/volley/pilots")
		return len(data)+len(pilots)+len(hoststest.Processes(u.dir+"/launched")) == 0
	})
}

// runEmbedded runs a job without a cluster.
func (u hostsUser) runEmbedded(job, on string) {
	u.addr = ""
	u.mustRun("run", u.write("job.yaml", job), "--on", on+u.workerFlags)
}

// documentedCommand returns the arguments in the line of the manual that begins so.
func documentedCommand(t *testing.T, beginning string) string {
	manual, err := os.ReadFile("../../docs/pools-ssh-slurm.md")
	_, rest, found := strings.Cut(string(manual), "\nvolley "+beginning)
	if !found {
		t.Fatalf("the manual lacks %q: %v", beginning, err)
	}
	rest, _, _ = strings.Cut(rest, "\n")
	return beginning + rest
}

func TestPoolsOnHosts(t *testing.T) {
	t.Parallel()
	for kind, pool := range map[string]string{"ssh": "lab", "slurm": "hpc"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			bed := hoststest.Start(t, kind)
			u := newHostsUser(t, kind, bed.Env)
			u.startCoordinator()
			u.client(t.Context())
			create := documentedCommand(t, "pool create "+pool+" "+kind)
			u.mustRun(strings.Fields(strings.Replace(create, " -- ", u.workerFlags+" --idle 2s -- ", 1))...)
			tasks := sized(200, 1000)
			u.mustRun("submit", u.write("job.yaml", "array: "+strconv.Itoa(tasks)+"\nrun: until [ -e "+u.dir+"/go ]; do sleep 0.2; done; echo task {index}\n"))
			waittest.Until(t, "two workers", func() bool { return len(strings.Fields(u.mustRun("nodes", "-o", "name"))) >= 2 })
			waittest.Until(t, "CPUs in use", func() bool {
				return !strings.Contains(u.mustRun("pool", "show", pool, "-o", "yaml"), "usedCpuMilli: 0")
			})
			if shown := u.mustRun("pool", "show", pool); strings.Contains(shown, "binary:") {
				t.Errorf("a setting that was not given is shown:\n%s", shown)
			}
			// Other tests start workers by hand, with --token.
			for _, line := range hoststest.Processes("volley1.") {
				if strings.Contains(line, "--launch") || strings.Contains(line, bed.Dir) {
					t.Errorf("a token is in the command line %s", line)
				}
			}
			u.killCoordinator()
			u.startCoordinator()
			u.client(t.Context())
			u.write("go", "")
			u.mustRun("wait", "1")
			u.awaitNothingLeft(bed.Dir + "/home/.cache")
			u.wantOutput("task 0", "logs", "1:0")
			u.wantOutput("task "+strconv.Itoa(tasks-1), "logs", "1:"+strconv.Itoa(tasks-1))

			u = newHostsUser(t, kind, bed.Env)
			_, on, _ := strings.Cut(documentedCommand(t, "run job.yaml --on "+kind), "--on ")
			u.runEmbedded("multiNode: {nodes: 2}\nrun: echo rank $RANK of $WORLD_SIZE\n", on)
			u.awaitNothingLeft(bed.Dir + "/home/.cache")
			u.wantOutput("rank 1 of 2", "logs", "1")
		})
	}
}

func TestMapOnHostWithoutItsFiles(t *testing.T) {
	t.Parallel()
	bed := hoststest.Start(t, "ssh")
	u := newHostsUser(t, "ssh", bed.Env)
	u.addr = ""
	u.write("a.jpg", "cat\n")
	u.write("b c.jpg", "dog\n")
	job := u.write("job.yaml", "map: {over: '*.jpg'}\nrun: volley version && echo {stem} $(cat {path}) $(id -u) && if [ {index} = 1 ]; then touch left; fi\n")
	on := "ssh:gpu1 --worker-arg=--notices=none --setup 'rm -f " + u.dir + "/*.jpg'"
	u.wantOutput("files that are lost", "run", job, "--on", on)
	u.wantOutput("b c dog "+strconv.Itoa(os.Getuid())+"\n", "logs", "1:1")
}

// It waits for most of two minutes, the shortest allocation that a pool takes.
func TestCheckpointMovesToNextAllocation(t *testing.T) {
	t.Parallel()
	bed := hoststest.Start(t, "slurm")
	u := newHostsUser(t, "slurm", bed.Env)
	u.runEmbedded(`checkpoint: {every: 5s}
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  if [ ! -e first ]; then echo $ALLOCATION > first; exec sleep 600; fi
  [ $(cat first) -lt $ALLOCATION ] && echo moved on
`, `slurm --time 2m --setup 'export ALLOCATION=$SLURM_JOB_ID'`)
	u.awaitNothingLeft(bed.Dir + "/home/.cache")
	u.wantOutput("moved on", "logs", "1")
}

func TestCommandPoolExample(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	u := newHostsUser(t, "command", []string{"XDG_CACHE_HOME=" + cache, "PATH=" + filepath.Dir(volley) + ":" + os.Getenv("PATH")})
	if err := os.CopyFS(u.dir, os.DirFS(filepath.Dir("../../examples/command-pool/job.yaml"))); err != nil {
		t.Fatal(err)
	}
	job, err := os.ReadFile(u.dir + "/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	u.runEmbedded(string(job), strings.Split(string(job), "'")[1]) // as its comment says
	u.awaitNothingLeft(cache)
	u.wantOutput("task 3", "logs", "1:3")
}
