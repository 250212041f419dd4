// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/worker"
)

func TestOverviewCountsEachFailedFlowOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	defer c.startWorker(worker.Config{Name: "node-2"})()
	u := c.signIn(t, pki.Submitter, "ann")
	for i := range overviewRows + 2 {
		u.run(fmt.Sprintf("{name: night-%d, steps: {a: {run: exit 1}}}", i))
		u.submit(fmt.Sprintf("{name: approval-%d, steps: {a: {after: event.ok, run: 'true'}}}", i))
	}
	if got := strings.Count(u.get(""), "1–6 of 8<"); got != 2 {
		t.Errorf("%d lists have their total, want the failed and the waiting", got)
	}
	u.get("?failing=2&waiting=2", "<bdi>night-0<", "<bdi>approval-0<")
	if got := findGroups(u.get("flows?failed=1&name=-3"), `/flow"><bdi>([^<]*)`); got != "night-3" {
		t.Errorf("the filter finds %q", got)
	}
}

func TestFlowPagesTellWhatDidNotRun(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "bookkeeper")
	job := "jobs/" + u.run(`name: ledger
steps:
  check: {run: 'echo broken > results.json', array: 3, metric: {name: loss, goal: min}, warnings: {results-not-read: warn, metric-not-reported: ignore}}
  load-the-sales-of-east: {run: exit 4}
  load-the-sales-of-west: {after: load-the-sales-of-east, run: 'true'}
  close: {after: load-the-sales-of-west, days: last, run: 'true'}
  alarm: {after: check.failed, run: 'true'}`)
	const steps, warnings = `1 succeeded · <span class="bad tint">1 failed</span> · 3 skipped`, "has warnings"
	u.get(job, steps, warnings, time.Now().Format(" MST</dd>"))
	u.get(job+"/flow", steps, warnings, "3 succeeded", "<bdi>check</bdi></b>: 3 × ", "This overrides its days (last)", "sales-of-west</text>", `class="on-failure"`)
	u.get("flows?name=ledger", "1 / 5", warnings)
	u.get("jobs?name=ledger", "1 / 5")
	for path, want := range map[string]string{job: "<h2><bdi>終了コード 4", job + "/flow": "load-the-sales-of-east が失敗しました"} {
		if got := u.send(http.MethodGet, path, nil, "Accept-Language", "ja").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q:\n%s", path, want, got)
		}
	}
}

func TestSkippedRecordsStandBesideSuccess(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "skipper")
	id := u.run("{name: lossy, run: 'test {n} = 1', map: {over: n.csv, onError: skip}}", "n.csv", "n\n1\n2\n3\n")
	u.get("jobs/"+id, "1 succeeded · 2 skipped")
	u.get("jobs?name=lossy", "badge succeeded", "records skipped: 2")
}

func TestJobPagesTellHowLongAJobIsKept(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "keeper")
	id := u.run("{name: kept, steps: {a: {run: 'true'}}}")
	u.get("jobs/"+id, "Kept until")
	if err := u.client.SetPinned(t.Context(), id, true); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(u.get("jobs/"+id), "Kept until") {
		t.Error("a pinned job has a date")
	}
	u.get("jobs/"+id+"/flow", "The flow is pinned, and this replaces its results.")
}

func TestUnknownReasonsStayAsTheyAre(t *testing.T) {
	got := translateReason(compileReasons(japanese().catalog), "{1} has failed, the moon is full; exit code 2")
	if want := "{1} が失敗しました, the moon is full; 終了コード 2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
