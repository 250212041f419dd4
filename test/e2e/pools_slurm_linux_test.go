// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

const withoutNotices = " --worker-arg=--notices=none"

// loginNode is that of a Slurm, where an ordinary user has `volley`.
type loginNode struct {
	*hoststest.Host
	t     *testing.T
	lab   *hoststest.Lab
	nodes []*hoststest.Host
}

func newLoginNode(t *testing.T) loginNode {
	lab := hoststest.New(t)
	login := lab.AddSlurm("login")
	login.Install(volley)
	return loginNode{login, t, lab, []*hoststest.Host{lab.Host("n1"), lab.Host("n2")}}
}

func (l loginNode) wantOutput(script string, parts ...string) {
	l.t.Helper()
	got := l.Run(script)
	for _, part := range parts {
		if !strings.Contains(got, part) {
			l.t.Errorf("%s lacks %q:\n%s", script, part, got)
		}
	}
}

func TestPoolOnSlurm(t *testing.T) {
	t.Parallel()
	login := newLoginNode(t)
	login.WriteFile(hoststest.Home+"/ranks/job.yaml", twoRanksJob)
	login.wantOutput("cd ranks; volley "+documentedCommand(t, "run job.yaml --on slurm")+"'"+withoutNotices+"'; volley logs 1", "rank 1 of 2")
	awaitEndOfWorkers(t, login.nodes...)

	addr, tasks := login.Addr()+":7480", sized(200, 1000)
	login.Run("volley coordinator init --data state --name c --context hpc --advertise " + addr)
	startCoordinator := func() (pid string) {
		pid = login.Run("volley coordinator --data state --listen " + addr + " &>>log & echo $!")
		waittest.Until(t, "the coordinator", func() bool { return login.Command("volley", "ls").Run() == nil })
		return pid
	}
	pid := startCoordinator()
	login.Run("volley " + strings.Replace(documentedCommand(t, "pool create hpc slurm"), " -- ", withoutNotices+" --idle 2s -- ", 1))
	login.WriteFile(hoststest.Home+"/array/job.yaml", gatedArray(tasks))
	login.Run("volley submit array/job.yaml")
	waittest.Until(t, "two workers", func() bool { return len(strings.Fields(login.Run("volley nodes -o name"))) >= 2 })
	waittest.Until(t, "CPUs in use", func() bool { return !strings.Contains(login.Run("volley pool show hpc -o yaml"), "usedCpuMilli: 0") })
	checkNoTokenInCommands(t, login.nodes...)
	login.Run("kill -9 " + pid)
	waittest.Until(t, "the end of the coordinator", func() bool { return login.Command("test", "-e", "/proc/"+strings.TrimSpace(pid)).Run() != nil })
	startCoordinator()
	login.Run("touch go; volley wait 1")
	awaitEndOfWorkers(t, login.nodes...)
	login.wantOutput(fmt.Sprint("volley logs 1:0; volley logs 1:", tasks-1), "task 0", fmt.Sprint("task ", tasks-1))
}

// It waits for most of two minutes, the shortest allocation that a pool takes.
func TestCheckpointMovesToNextAllocation(t *testing.T) {
	t.Parallel()
	login := newLoginNode(t)
	login.WriteFile(hoststest.Home+"/work/job.yaml", `checkpoint: {every: 5s}
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  if [ ! -e first ]; then echo $ALLOCATION > first; exec sleep 600; fi
  [ $(cat first) -lt $ALLOCATION ] && echo moved on
`)
	login.Run(`cd work; volley run job.yaml --on 'slurm --time 2m --setup "export ALLOCATION=$SLURM_JOB_ID"` + withoutNotices + "'")
	awaitEndOfWorkers(t, login.nodes...)
	login.wantOutput("cd work; volley logs 1", "moved on")
}
