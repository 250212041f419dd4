// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/worker"
)

func failOneTask(failed uint64) instantTasks {
	return func(index uint64) bool { return index == failed }
}

const playwright = "../.bin/browser/bin/playwright"

func requireBrowser(t *testing.T) {
	for _, program := range []string{playwright, "chromium"} {
		if _, err := exec.LookPath(program); err != nil {
			envtest.Missing(t, "run `make deps playwright`:", err)
		}
	}
}

// runInBrowser gives a script of test/browser a link that signs in, and further arguments.
func runInBrowser(u *testUser, script string, args ...string) {
	server := httptest.NewServer(u.console)
	defer server.Close()
	args = append([]string{"-B", "../test/browser/" + script, server.URL + u.console.NewLink()}, args...)
	u.console.link.expires = time.Now().Add(time.Hour) // a busy machine starts a browser slowly
	if out, err := exec.CommandContext(u.tb.Context(), filepath.Join(filepath.Dir(playwright), "python"), args...).CombinedOutput(); err != nil {
		u.tb.Fatalf("%v\n%s", err, out)
	}
}

//test:system
//test:norace
func TestResultsAndRunsInBrowser(t *testing.T) {
	requireBrowser(t)
	u := sharedCluster.signIn(t, pki.Submitter, "nora")
	s := newTestSchedule(u, "0 2 * * *")
	s.runDays("day=2025-10-02")
	runInBrowser(u, "results_and_runs.py", u.run(sweepWithSeeds, "fit.sh", fitWithSeeds), labelImages(u), scheduleAddress(s.name))
	s.awaitRuns()
	s.checkWorkDoneOnce("2025-10-02", "2025-10-03", "2025-10-04")
}

//test:system
//test:norace
func TestChartsInBrowser(t *testing.T) {
	requireBrowser(t)
	u := sharedCluster.signIn(t, pki.Submitter, "dragger")
	runInBrowser(u, "charts.py", u.run(sweepToExplore, "train.awk", trainLong))
}

//test:system
//test:norace
func TestInBrowser(t *testing.T) {
	const failedTask = 765432
	requireBrowser(t)
	c := newCluster(t)
	u := c.signIn(t, pki.Submitter, "ann")
	// The task waits for this file when it runs a second time.
	gate := filepath.Join(t.TempDir(), "gate")
	stop := c.startWorker(worker.Config{Name: "simulated", Executor: failOneTask(failedTask)})
	id := u.run(fmt.Sprintf(`
name: haystack
array: 1000000
run: |
  if mkdir %[1]s.tried 2>/dev/null; then echo "no needle in {index}"; exit 1; fi
  seq 200
  until [ -e %[1]s ]; do sleep 0.1; done
  echo "found the needle in {index}"`, gate))
	stop()
	defer c.startWorker(worker.Config{Name: "real"})()
	must(u.client.Rerun(t.Context(), id, true)) // as a process, for its output
	u.await(id)
	runInBrowser(u, "rerun.py", strconv.Itoa(failedTask), gate)
}

// BenchmarkOpenBrowsers reports the CPU that coordinator and console use together while 50 browsers update their pages.
// An iteration is one update, and takes two seconds.
func BenchmarkOpenBrowsers(b *testing.B) {
	c := newCluster(b)
	u := c.signIn(b, pki.Admin, "ann")
	defer c.startWorker(worker.Config{Name: "simulated", Executor: failOneTask(7)})()
	spec := must(u.client.Job(b.Context(), client.Ref{ID: u.run("run: 'true'")})).GetSpec()
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			for range benchtest.Size(10_000) / 50 {
				must(u.client.Submit(b.Context(), client.Submission{Spec: spec}))
			}
		})
	}
	all.Wait()
	id := u.run(fmt.Sprintf("run: 'true'\narray: %d", benchtest.Size(1_000_000)))
	u.submit(jobThatWaits)
	paths := []string{"", "jobs", "jobs/" + id, "jobs/" + id + "/tasks/7", "nodes"}
	for _, pages := range benchtest.Cases([]int{5, 50}) {
		b.Run(fmt.Sprintf("pages=%d", pages), func(b *testing.B) {
			before, nextBrowser := processCPUTime(), time.Tick(2*time.Second/50)
			for b.Loop() {
				for i := range 50 {
					path := fmt.Sprintf("%s?tab=%d", paths[i%len(paths)], i%pages)
					all.Go(func() {
						if w := u.send(http.MethodGet, path, nil, updateHeader, "1"); w.Code != http.StatusOK {
							b.Errorf("%s: status %d", path, w.Code)
						}
					})
					<-nextBrowser
				}
			}
			all.Wait()
			b.ReportMetric(100*float64(processCPUTime()-before)/float64(b.Elapsed()), "%core")
		})
	}
}

func processCPUTime() time.Duration {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
