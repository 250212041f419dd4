// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"html"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// instantTasks end at once. Those for which the function is true fail their first attempt.
type instantTasks func(index uint64) bool

func (fails instantTasks) Execute(t *worker.Task, result *worker.Result) {
	t.MarkStarted()
	*result = worker.Result{StartedAt: time.Now(), Duration: time.Microsecond}
	if t.Attempt == 1 && fails(t.Index) {
		result.Outcome, result.ExitCode = volleyv1.Outcome_OUTCOME_FAILED, 1
	}
}

func signInToInstantCluster(tb testing.TB, fails instantTasks) *testUser {
	tb.Helper()
	c := newCluster(tb)
	tb.Cleanup(c.startWorker(worker.Config{Name: "instant", Executor: fails}))
	return c.signIn(tb, pki.Admin, "ann")
}

func followLink(u *testUser, page, attribute string) string {
	u.tb.Helper()
	address, _, _ := strings.Cut(html.UnescapeString(findGroups(page, attribute+` href="(?:\./)?([^"]*)"`)), "#")
	return u.get(address)
}

func checkRows(t *testing.T, page, want string) {
	t.Helper()
	if got := findGroups(page, `<tr id="\w+-(\d+)"`); got != want {
		t.Errorf("rows are %q, want %q", got, want)
	}
}

func TestJobListFiltersAndSorts(t *testing.T) {
	c := newCluster(t)
	ann, bob := c.signIn(t, pki.Submitter, "ann"), c.signIn(t, pki.Submitter, "bob")
	ann.get("jobs", "No jobs yet")
	ann.submit("name: Train-Big\nrun: a\nlabels: {team: vision}")
	must(bob.client.Submit(t.Context(), client.Submission{Spec: &volleyv1.JobSpec{Name: "eval", Run: "b", Tags: []*volleyv1.Tag{{Key: "team", Value: "secret"}}}}))
	ann.post("jobs/1/cancel", nil)
	for query, want := range map[string]string{
		"": "2 1", "order=ascending": "1 2", "sort=ended": "1 2", "sort=ended&hours=1": "1", "name=big": "1", "name=2": "2", "user=bob": "2",
		"state=FAILED": "1", "state=waiting": "2", "queue=other": "", "label=team": "1", "label=team%3Dsecret": "", "since=2020-01-01": "2 1", "until=2020-01-01T10:00": "",
	} {
		t.Run(query, func(t *testing.T) { checkRows(t, ann.get("jobs?"+query), want) })
	}
	checkRows(t, bob.get("jobs?label=team%3Dsecret"), "2")
	checkStatuses(ann, http.MethodGet, http.StatusBadRequest, "jobs?state=x", "jobs?sort=x", "jobs?since=x", "jobs?hours=-1", "jobs?after=x", "jobs/1?state=x", "jobs/1?from=x")
	for range pagedRows {
		ann.submit(jobThatWaits)
	}
	checkRows(t, followLink(ann, ann.get("jobs?user=ann"), `rel="next"`), "1")
}

func TestHeatMapLeadsToTheFailedTask(t *testing.T) {
	u := signInToInstantCluster(t, func(index uint64) bool { return index == 3333 })
	id := u.run("run: x\narray: 5001")
	zoomed := followLink(u, u.get("jobs/"+id, "3330–3339: 1 failed, 9 succeeded", "volley rerun "+id), `class="cell failed"`)
	checkRows(t, zoomed, "3333")
	if !strings.Contains(zoomed, `tasks/3333" title="3333: failed" tabindex="0"`) {
		t.Errorf("no cell opens the task:\n%s", zoomed)
	}
	checkRows(t, u.get("jobs/"+id+"?state=succeeded&skip=4998"), "4999 5000")
	checkRows(t, u.get("jobs/"+id+"?from=9999"), "")

	// The whole block is counted from its cache, which a rerun must clear.
	u = signInToInstantCluster(t, func(uint64) bool { return false })
	id = u.run("run: x\narray: 1024")
	u.get("jobs/"+id, "0–1: 2 succeeded")
	must(u.client.Drain(t.Context(), &volleyv1.DrainNodeRequest{Node: "instant"}))
	u.post("jobs/"+id+"/rerun?all=1", nil)
	u.get("jobs/"+id, "0–1: 2 waiting")
}

func TestHugeJobWaitsAndIsCancelled(t *testing.T) {
	u := newCluster(t).signIn(t, pki.Submitter, "ann")
	id := u.submit("run: x\narray: 1000000000000")
	must(0, u.client.Cancel(t.Context(), id+":123456789012", ""))
	page := u.get("jobs/"+id+"?state=cancelled", "Why it waits", "volley cancel "+id)
	checkRows(t, page, "123456789012")
	if len(page) > 300_000 {
		t.Errorf("the page has %d bytes", len(page))
	}
	u.post("jobs/"+id+"/terminate", nil)
	u.get("jobs/"+id, "1,000,000,000 cancelled")
	u.post("jobs/"+id+"/rerun", nil)
	u.get("jobs/"+id, "1,000,000,000 waiting")
	for _, picks := range [][]*volleyv1.TaskPick{{{Limit: 201}}, {{Category: 6}}, {{}, {}, {}, {}, {}}} {
		if _, err := u.client.SummarizeTasks(t.Context(), &volleyv1.SummarizeTasksRequest{JobId: id, Picks: picks}); err == nil {
			t.Errorf("%v is accepted", picks)
		}
	}
}

func TestFailuresShowWhatTheyShare(t *testing.T) {
	u := sharedCluster.signIn(t, pki.Submitter, "fay")
	id := u.run(`
sweep: {params: {batch: [1, 2, 3, 4], model: [a, b, c]}}
metric: {name: loss, goal: min, pattern: 'loss (\S+)'}
run: |
  if [ {model} = c ]; then echo "KeyError: c" >&2; exit 1; fi
  if [ {batch} -gt 2 ]; then echo "out of memory: {batch}.5 GiB" >&2; exit 1; fi
  echo loss 0.{batch}25`)
	u.get("jobs/"+id, "out of memory: *", "<bdi>batch</bdi> ≥ <bdi>3</bdi>", "<bdi>model</bdi> = <bdi>c</bdi>", "<b>0.125</b>", "Timeline")
}

func TestNodeIsACommonTraitAndChanceIsNot(t *testing.T) {
	var failed, succeeded []*volleyv1.Child
	for i := range 20 {
		params := fmt.Sprintf(`{"seed":%d,"same":1}`, i%3)
		failed = append(failed, &volleyv1.Child{Params: params, Attempts: []*volleyv1.Attempt{{Node: "n0"}}})
		succeeded = append(succeeded, &volleyv1.Child{Params: params, Attempts: []*volleyv1.Attempt{{Node: fmt.Sprint("n", i%4)}}})
	}
	if got := findCommonTraits(failed[:8], succeeded); !slices.Equal(got, []commonTrait{{"", "=", "n0", 8, 8, 5, 20}}) {
		t.Errorf("traits are %v", got)
	}
}

func measurePage(b *testing.B, u *testUser, path string) {
	b.Helper()
	b.ReportAllocs()
	start := time.Now()
	size := len(u.get(path))
	first := time.Since(start)
	for b.Loop() {
		u.get(path)
	}
	b.ReportMetric(first.Seconds()*1000, "first-ms")
	b.ReportMetric(float64(size)/1000, "KB/page")
}

func BenchmarkJobPage(b *testing.B) {
	tasks := benchtest.Size(uint64(1_000_000))
	for _, failed := range benchtest.Cases([]uint64{1, 10_000}) {
		b.Run(fmt.Sprintf("tasks=%d/failed=%d", tasks, failed), func(b *testing.B) {
			u := signInToInstantCluster(b, func(index uint64) bool { return (index+1)%(tasks/failed) == 0 })
			measurePage(b, u, "jobs/"+u.run(fmt.Sprint("run: x\narray: ", tasks)))
		})
	}
}

func BenchmarkPagesWithHistory(b *testing.B) {
	const submitters = 50
	for _, jobs := range benchtest.Cases([]int{100, 10_000}) {
		b.Run(fmt.Sprint("jobs=", jobs), func(b *testing.B) {
			u := signInToInstantCluster(b, func(uint64) bool { return false })
			var submitting sync.WaitGroup
			for range submitters {
				submitting.Go(func() {
					var last string
					for range jobs / submitters {
						last = must(u.client.Submit(b.Context(), client.Submission{Spec: &volleyv1.JobSpec{Name: "old", Run: "x"}})).GetJobId()
					}
					u.await(last)
				})
			}
			submitting.Wait()
			paths := []string{"jobs/1", "jobs?sort=ended", "jobs?name=absent"}
			for _, s := range sections() {
				paths = append(paths, s.Path)
			}
			for _, path := range paths {
				b.Run("page="+path, func(b *testing.B) { measurePage(b, u, path) })
			}
		})
	}
}

func TestJobListHasBestScores(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "lister")
	const sweep = "run: echo loss=0.{x}23456789\nsweep: {params: {x: [2, 1]}}\nmetric: {name: loss, goal: min, pattern: 'loss=(\\S+)'"
	u.run("run: 'true'")
	if strings.Contains(u.get("jobs?user=lister"), "Best score") {
		t.Error("there is a column without a score")
	}
	id := u.run(sweep + "}")
	u.run(sweep + ", per: x}")
	u.get("jobs?user=lister", `href="jobs/`+id+`/tasks/1" title="0.123456789" tabindex="-1">0.123457<`, ">per x<")
	if page := sharedCluster.signIn(t, pki.Submitter, "colleague").get("jobs?user=lister"); strings.Contains(page, "0.123457") {
		t.Errorf("a colleague sees the score:\n%s", page)
	}
}

func TestFlowStandsInForItsStepsInTheList(t *testing.T) {
	t.Parallel()
	u := signInToInstantCluster(t, func(uint64) bool { return false })
	u.run("name: first\nrun: a")
	flow := "name: night\nsteps:\n"
	for i := range pagedRows { // so that the first page of the API has nothing else
		flow += fmt.Sprintf("  step%d: {run: a}\n", i)
	}
	u.run(flow)
	checkRows(t, u.get("jobs"), "2 1")
	for _, query := range []string{"steps=1", "name=step7"} {
		u.get("jobs?"+query, "night.step7", "part of 2")
	}
}
