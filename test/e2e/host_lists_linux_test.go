// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/internal/text/finding"
)

// heldTasks are the keys of a job whose tasks note their start in ~/NAME, and wait for ~/go-NAME.
func heldTasks(name string) string {
	return strings.ReplaceAll(`run: "cd; echo started >> NAME; until [ -e go-NAME ]; do sleep 0.2; done"`, "NAME", name)
}

func countStartsOn(name string, hosts ...*hoststest.Host) (n int) {
	for _, h := range hosts {
		text, _ := os.ReadFile(h.Path(hoststest.Home + "/" + name))
		n += strings.Count(string(text), "\n")
	}
	return n
}

func awaitStartsOn(t *testing.T, name string, want int, hosts ...*hoststest.Host) {
	t.Helper()
	waittest.Until(t, "the tasks of "+name, func() bool { return countStartsOn(name, hosts...) >= want })
	if n := countStartsOn(name, hosts...); n != want {
		t.Fatalf("%d tasks of %s have started, want %d", n, name, want)
	}
}

func TestSubmitAddsHostToRunningWork(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	gpu1 := lab.AddHost("gpu1")
	gpu2 := lab.AddHost("gpu2")
	u := newLaptopUser(t, lab)
	u.write("rows.csv", "n\n1\n2\n3\n")
	for name, tt := range map[string]struct{ file, secondList string }{
		"array":  {"{array: 3, TASKS}", "gpu2,gpu1"},
		"map":    {"{map: {over: rows.csv}, TASKS}", hoststest.User + "@gpu1,gpu2"},
		"flow":   {"steps: {a: {array: 2, TASKS}, b: {after: [a], TASKS}}", "gpu2"},
		"points": {"{multiNode: {nodes: 1}, sweep: {params: {seed: [1, 2, 3]}}, TASKS}", "gpu1,gpu2"},
	} {
		file := u.write(name+".yaml", strings.ReplaceAll(tt.file, "TASKS", heldTasks(name)))
		submitOn := func(hosts string) string {
			return strings.TrimSpace(u.mustRun("submit", file, "--reuse", "-o", "name", "--on", "ssh:"+hosts+detachedFlags))
		}
		id := submitOn("gpu1")
		awaitStartsOn(t, name, 1, gpu1)
		if second := submitOn(tt.secondList); second != id {
			t.Fatalf("%s: the submits have the jobs %s and %s", name, id, second)
		}
		awaitStartsOn(t, name, 1, gpu2)
		awaitStartsOn(t, name, 1, gpu1) // a second worker would have taken another task
		gpu1.Run("touch go-" + name)
		gpu2.Run("touch go-" + name)
		u.mustRun("wait", id)
		awaitStartsOn(t, name, 3, gpu1, gpu2)
	}
}

func TestRunsShareHostAndTakeOverWithAnother(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	gpu1 := lab.AddHost("gpu1")
	gpu2 := lab.AddHost("gpu2")
	u := newLaptopUser(t, lab)
	long := u.write("long.yaml", "array: 3\n"+heldTasks("long"))
	killed := startRunOnHosts(t, u, long, "gpu1", "")
	awaitStartsOn(t, "long", 2, gpu1)
	killed.kill()
	first := startRunOnHosts(t, u, long, "gpu1,gpu2", "")
	awaitStartsOn(t, "long", 1, gpu2)

	// The second run uses the worker that the first has started, also after the end of that run's job.
	second := startRunOnHosts(t, u, u.write("late.yaml", heldTasks("late")), "gpu2", "")
	awaitStartsOn(t, "late", 1, gpu2)
	if nodes := u.mustRun("nodes", "-o", "name"); strings.Count(nodes, "gpu") != 2 {
		t.Errorf("two hosts are the nodes %v", nodes)
	}
	gpu1.Run("touch go-long")
	gpu2.Run("touch go-long")
	waittest.Until(t, "the first job", func() bool { return strings.Contains(first.log.String(), "job 1  SUCCEEDED") })
	waittest.Until(t, "the end of the worker on gpu1", func() bool { return len(gpu1.Processes("--launch")) == 0 })
	gpu2.Run("touch go-late")
	waittest.Until(t, "the second job", func() bool { return strings.Contains(second.log.String(), "job 2  SUCCEEDED") })
	waittest.Until(t, "the end of the worker on gpu2", func() bool { return len(gpu2.Processes("--launch")) == 0 })
	awaitStartsOn(t, "long", 3, gpu1, gpu2)
	awaitStartsOn(t, "late", 1, gpu1, gpu2)
}

func TestSubmitWarnsIfNoHostFits(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	lab.AddHost("gpu1")
	u := newLaptopUser(t, lab)
	wantRefusal(u, 0, finding.PoolLacksMachine.Name, "submit", "local.yaml", "--set", "resources.gpu=1", "--on", "ssh:gpu1"+detachedFlags)
}
