// SPDX-License-Identifier: Apache-2.0

package console

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

func TestOverviewFollowsANightToItsRepair(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	defer c.startWorker(worker.Config{Name: "node-2"})()
	s := newTestSchedule(c.signIn(t, pki.Submitter, "ann"), "0 2 * * *")
	s.get("", "It has not run yet.", "badge paused")
	s.put("0 2 * * *", `echo "dialling <bank>" >&2; echo "OSError: no line" >&2; `+failOnSecond)
	failed := findGroups(s.runDays("day=2025-10-01&until=2025-10-02"), `action="(jobs/\d+)/rerun`)

	page := s.get("", "2025-10-02: failed", "<p><bdi>OSError: no line</bdi>", "step 送信")
	if got := findCells(page); got != "su fa" || strings.Contains(page, s.name+".") {
		t.Errorf("the nights are %q, and no step should be listed:\n%s", got, page)
	}
	colleague := c.signIn(t, pki.Submitter, "bob")
	for _, path := range []string{failed, failed + "/flow"} {
		s.get(path, "<h2><bdi>OSError: no line", "dialling &lt;bank&gt;", "Rerun failed")
		if got := findGroups(colleague.get("")+colleague.get(path), `(OSError|dialling)`); got != "" {
			t.Errorf("a colleague sees %q", got)
		}
	}

	s.put("0 2 * * *", "true")
	s.post(failed+"/rerun?newest=1", nil)
	s.awaitRuns()
	if got := findCells(s.get("", "Nothing has failed.", "repairs: 1")); got != "su su" {
		t.Errorf("after the repair, the nights are %q", got)
	}
	for _, path := range []string{failed, failed + "/flow"} {
		if got := findGroups(s.get(path, "badge repaired", "has repaired this failure"), `(Rerun failed|cause bad)`); got != "" {
			t.Errorf("%s still has %q", path, got)
		}
	}
}

func TestOverviewListsProblems(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	viewer := c.signIn(t, pki.Viewer, "bob")
	if page := viewer.get(""); strings.Contains(page, "no-ready-node") {
		t.Errorf("what only informs is listed:\n%s", page)
	}
	c.signIn(t, pki.Submitter, "ann").submit("run: echo")
	viewer.get("", `id="problems"`, "queue-blocked", "job 1 would not start", "cancel the job",
		`<a href="jobs/1"><code>volley why 1</code></a>`, `href="jobs?state=waiting&amp;queue=default"`)
}

func TestJobsOfTasksCountForTheirNight(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	defer c.startWorker(worker.Config{Name: "node-2"})()
	s := newTestSchedule(c.signIn(t, pki.Admin, "ann"), "0 2 * * *")
	must(s.client.CreateLimit(t.Context(), &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{{Dimension: "tokens", Amount: 1e6, WindowMs: 1000}}}))
	s.runDays("day=2025-10-02")
	flow := must(s.client.Resolve(t.Context(), s.name)).ID
	step := must(s.client.Resolve(t.Context(), s.name+".送信")).ID
	submitFrom := func(attempt, command string) string {
		limits := []*volleyv1.LimitUse{{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 1234}}}}
		spec := &volleyv1.JobSpec{Name: "ask", Run: command, Limits: limits, SubmitDir: "/node/work/" + step + "/0." + attempt}
		return s.await(must(s.client.Submit(t.Context(), client.Submission{Spec: spec})).GetJobId()).GetId()
	}
	failed := submitFrom("1", "exit 1")
	s.get("", `id="failing-`+failed)
	s.get("jobs/"+failed, "Job "+submitFrom("2", "true")+" has repaired")

	s.post("jobs/"+flow+"/rerun", nil) // so that both jobs lie within the flow's time
	s.awaitRuns()
	s.put("0 2 * * *", "true")
	s.post("jobs/"+flow+"/rerun?newest=1", nil)
	s.awaitRuns()
	s.get("", "Nothing has failed.")
	s.get(scheduleAddress(s.name), ">2,468<")
}

func TestFlowStandsInForItsSteps(t *testing.T) {
	t.Parallel()
	flow := &volleyv1.Job{Id: "1", Flow: true, Counts: &volleyv1.Counts{Running: 3}, Summary: &volleyv1.WorkSummary{Steps: &volleyv1.WorkCounts{Failed: 1}}}
	running, waiting, failing := sortIntoLists([]*volleyv1.Job{
		flow,
		{Id: "2", FlowId: "1", Counts: &volleyv1.Counts{Running: 1}},
		{Id: "3", FlowId: "1", Counts: &volleyv1.Counts{Running: 1}},
		{Id: "4", FlowId: "1", Counts: &volleyv1.Counts{Runnable: 1}},
	}, []*volleyv1.Job{{Id: "5", FlowId: "1"}, {Id: "7", FlowId: "6"}, {Id: "8", Successor: &volleyv1.Successor{JobId: "1"}}})
	for step, rows := range map[string][]overviewJob{"2": running, "4": waiting, "5": failing} {
		if len(rows) != 1 || rows[0].Job != flow || rows[0].Part.GetId() != step {
			t.Errorf("want only the flow with job %s, got %v", step, rows)
		}
	}
}

func TestProblemsLeadToTheirSubjects(t *testing.T) {
	for _, c := range []struct{ kind, subject, want string }{
		{"gpu-failed", "a/b/gpu2", "nodes?node=a%2Fb"},
		{"node-lost", "a&b", "nodes?node=a%26b"},
		{"limit-exhausted", "api", "limits#limit-api"},
		{"pool-paused", "ec2", "pools/ec2"},
		{"receiver-failing", "ops", "notifications#receiver-ops"},
		{"coordinator-lost", "c2", ""},
		{"of-a-later-version", "x", ""},
	} {
		if got := new(overviewPage).ProblemAddress(&volleyv1.Problem{Kind: c.kind, Subject: c.subject}); got != c.want {
			t.Errorf("%s leads to %q, want %q", c.kind, got, c.want)
		}
	}
}

func TestFolderHidesWhatIsEmpty(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	u := c.signIn(t, pki.Submitter, "ann")
	const ofCluster = `(No worker is connected|Waiting tasks|Use by user|Queues over time|<details>)`
	if got := findGroups(u.get(""), ofCluster); got != "No worker is connected Waiting tasks Use by user Queues over time" {
		t.Errorf("a cluster shows %q", got)
	}
	u.console.options.IsFolder = true
	if got := findGroups(u.get("", `href="./pools"`), ofCluster); got != "<details>" {
		t.Errorf("a folder shows %q", got)
	}
	if strings.Contains(u.get("limits"), "<details>") {
		t.Error("the current section is put away")
	}
	id := u.submit("run: 'true'")
	u.get("", "No worker is connected", "Waiting tasks")
	defer c.startWorker(worker.Config{Name: "laptop"})()
	u.await(id)
	if got := findGroups(u.get("jobs/"+id)+u.get("usage"), `(>Cost<|GPU hours)`); got != "" {
		t.Errorf("without prices and GPUs, the pages have %q", got)
	}
}
