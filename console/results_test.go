// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"html"
	"math"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/internal/text/plot"
	"github.com/volley-batch/volley/internal/text/render"
)

// findGroups returns the first group of each match, with spaces between them.
func findGroups(page, pattern string) string {
	var groups []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1) {
		groups = append(groups, html.UnescapeString(m[1]))
	}
	return strings.Join(groups, " ")
}

func checkStatuses(u *testUser, method string, want int, paths ...string) {
	u.tb.Helper()
	for _, path := range paths {
		if got := u.send(method, path, nil).Code; got != want {
			u.tb.Errorf("%s %s: status %d, want %d", method, path, got, want)
		}
	}
}

func TestChartsTakeAnyNumbers(t *testing.T) {
	for _, values := range [][]float64{{1}, {0, 0}, {1, math.NaN(), 2, math.Inf(1)}, {-1e308, 1e308}, {1e-9, 1e-6, 1e-3, 0.1, 1, -1e30}} {
		line, sweep := chartLine{Name: "<i>"}, plot.Sweep{Metric: "<i>", Params: []string{"<i>", "n"}}
		for i, v := range values {
			line.Points = append(line.Points, plot.Point{X: float64(i), Y: v})
			sweep.Trials = append(sweep.Trials, plot.Trial{Params: []string{fmt.Sprint("<i>", i), fmt.Sprint(v)}, Curve: line.Points})
		}
		got := string(timeChart("<i>", render.Number, line))
		scatters, parallel := plot.InlineParams(sweep)
		for _, chart := range append(scatters, parallel, plot.InlineCurves("<i>", sweep), plot.InlineSteps(line)) {
			got += string(drawStepChart(english(), chart))
		}
		if bad := findGroups(got, `(\b(?:c?[xy]\d?|d)="[^"]*(?:NaN|Inf)|<i>)`); bad != "" || !strings.Contains(got, "<circle") {
			t.Errorf("%v: %q in %s", values, bad, got)
		}
	}
}

func TestSweepRanks(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "ranker")
	const job = "run: sh fit.sh {x}\nsweep: {params: {x: [2, 3, 1]}}\n"
	const script = `echo loss=nan; echo loss=$1; echo "{\"epochs\": 5, \"accuracy\": $1}" > results.json`
	unnamed, named := u.run(job, "fit.sh", script), u.run(job+`metric: {name: loss, goal: min, pattern: 'loss=(\S+)'}`, "fit.sh", script)
	for path, want := range map[string]string{
		unnamed + "/sweep": "1 0 2", unnamed + "/sweep?goal=min": "2 0 1", unnamed + "/sweep?metric=none": "",
		named + "/sweep": "2 0 1", named + "/sweep?metric=accuracy": "1 0 2",
	} {
		if got := findGroups(u.get("jobs/"+path), `id="trial-(\d+)`); got != want {
			t.Errorf("%s ranks %q, want %q", path, got, want)
		}
	}
	u.get("jobs/"+named+"/sweep", `id="curves"`, `id="scatters"`)
	checkStatuses(u, http.MethodGet, http.StatusBadRequest, "jobs/"+named+"/sweep?goal=up")
}

func TestSweepRanksByScore(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "scorer")
	job := "jobs/" + u.run(`run: echo loss={seed}; echo loss=20 {x}
sweep: {sampler: zip, params: {x: [a, a, b, b], seed: [1, 9, 4, 3]}}
metric: {name: loss, goal: min, pattern: 'loss=(\S+)', score: best, over: seed}`)
	const heading, mean = "loss (best, mean over seed)", "<b>3.5</b>"
	u.get(job, heading, mean)
	got := findGroups(u.get(job+"/sweep", heading, mean, `id="curves"`), `id="trial-(\d+)`)
	if got != "3 0" {
		t.Errorf("the ranking is %q", got)
	}
}

func TestSweepRanksPerValue(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "comparer")
	job := "jobs/" + u.run(`run: echo loss={data}{x}
sweep: {params: {data: [9, 1], x: [2, 1]}}
metric: {name: loss, goal: min, pattern: 'loss=(\S+)', per: data}`)
	u.get(job, "loss (per data)", "<b>91</b>", "<b>11</b>")
	u.get(job+"/results.csv?over=data", "\ufeffx,count")
	for query, want := range map[string]struct{ ranking, winners string }{
		"":           {"1 0 3 2", "1 3"},
		"?where=x>1": {"0 2", "0 2"},
		"?over=data": {"3 2", "3"},
	} {
		page := u.get(job + "/sweep" + query)
		ranking := findGroups(page, `id="trial-(\d+)`)
		winners := findGroups(page, `class="stat" href="jobs/\d+/tasks/(\d+)`)
		if ranking != want.ranking || winners != want.winners {
			t.Errorf("%q ranks %q with the winners %q, want %q", query, ranking, winners, want)
		}
	}
}

func TestRowsArePaged(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "pager")
	rows := "jobs/" + u.run("run: test {index} != 51\nmap: {over: d.csv}", "d.csv", "word\n"+strings.Repeat("<i>\n", 53)) + "/rows"
	u.get(rows, "&lt;i&gt;", `id="record-49"`, "?from=50")
	for query, want := range map[string]string{"?from=50": "50 51 52", "?failed=1": "51", "?failed=1&from=52": "", "?from=999": ""} {
		if got := findGroups(u.get(rows+query), `id="record-(\d+)`); got != want {
			t.Errorf("%s has %q, want %q", query, got, want)
		}
	}
}

func TestOnlyRecordsAndOutputsAreServed(t *testing.T) {
	t.Parallel()
	const gif = "GIF89a"
	u := sharedCluster.signIn(t, pki.Submitter, "painter")
	job := "jobs/" + u.run("run: echo '<script>' {file} > o.svg\nmap: {over: 'a*.gif'}\noutputs: [o.svg]", "a.gif", gif, "other.gif", gif)
	page := u.get(job + "/rows")
	image, output := findGroups(page, `src="(jobs/[^"]*)`), findGroups(page, `href="([^"]*/outputs/[^"]*)`)
	u.get(image, gif)
	w := u.send(http.MethodGet, output, nil)
	if h := w.Header(); w.Body.String() != "<script> a.gif\n" || h.Get("Content-Type") != "application/octet-stream" || h.Get("Content-Disposition") != "attachment; filename=o.svg" {
		t.Errorf("the output is %q with %v", w.Body, h)
	}
	must(0, os.WriteFile(must(url.Parse(image)).Query().Get("path"), []byte("no image"), 0o600))
	checkStatuses(u, http.MethodGet, http.StatusNotFound, image, strings.Replace(image, "a.gif", "other.gif", 1))
	checkStatuses(sharedCluster.signIn(t, pki.Submitter, "colleague"), http.MethodGet, http.StatusForbidden,
		output, job+"/rows", job+"/sweep", job+"/tasks/0", job+"/tasks/0/log/stdout")
}

func TestTaskLog(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "reader")
	task := "jobs/" + u.run("run: echo Needle; seq 400000; cat bar >&2", "bar", "10%\r100%\r\n\x1b[1;31m<i>\x1b[0m\x1b[K\x07\n") + "/tasks/0"
	page := u.get(task, "\n400000\n", ">100%\n<span class=\"ansi1\">&lt;i&gt;</span>\uFFFD\n")
	earlier := u.get(findGroups(page, `href="\./([^"#]*)#stdout">Earlier`))
	var last, first int
	must(fmt.Sscan(findGroups(earlier, `(\d+)\n</pre>`)+" "+findGroups(page, `data-follow>(\d+)\n`), &last, &first))
	if first != last+1 || len(page) > maxLogHTML {
		t.Errorf("a page of %d bytes begins with %d, after %d", len(page), first, last)
	}
	u.get(findGroups(u.get(task+"?q=nEEDLE"), `href="\./([^"#]*)#stdout"><mark>`), "<mark>Needle</mark>\n1\n")
	u.get(findGroups(earlier, `href="\./([^"#]*)#stdout">Later`), fmt.Sprintf("\n%d\n%d\n", last, first))
	u.get(task+"?q=%ff(", "No line matches.")
	u.get(task+"/log/stdout", "Needle\n1\n", "400000")
	checkStatuses(u, http.MethodGet, http.StatusNotFound, task+"1", task+"?attempt=2")
	checkStatuses(u, http.MethodGet, http.StatusBadRequest, task+"x", task+"/log/other")
}

func TestRerunOneTask(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "mender")
	id := u.run("run: echo try $VOLLEY_ATTEMPT; test $VOLLEY_ATTEMPT = 2\narray: 3")
	task := "jobs/" + id + "/tasks/1"
	u.get(task, "volley rerun "+id+":1")
	u.post(task+"/rerun", nil)
	if job := u.await(id); job.GetCounts().GetFailed() != 2 || job.GetFinishedAttempts() != 4 {
		t.Errorf("after the rerun: %v", job)
	}
	u.get(task, "try 2", "badge succeeded")
	u.get(task+"?attempt=1", "try 1")
	checkStatuses(u, http.MethodPost, http.StatusConflict, task+"/rerun")
}

//test:system
func TestUsageOutlivesTask(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "sleeper")
	id := u.submit("run: sleep 600")
	task := "jobs/" + id + "/tasks/0"
	waittest.Until(t, "a sample", func() bool { return strings.Contains(u.get(task), "Memory (MiB)") })
	must(0, u.client.Terminate(t.Context(), id, ""))
	u.await(id)
	u.get(task, "Memory (MiB)")
}

func TestLogLinesStayReadable(t *testing.T) {
	for _, c := range []struct{ line, search, wantEnd string }{
		{"wait |\b/\bdone\n", "", "^wait done"},
		{"1/2\x1b[2K\x1b[1G2/2\n", "", "^2/2"},
		{"kept\r\x1b[0m\n", "", "^kept"},
		{"Warning\r50%\r100%\n", "warn", "^Warning"},
		{strings.Repeat("あ", 3000) + " cause\n", "", "あ cause"},
	} {
		drawing, isShown := lastDrawing(c.line, c.search)
		if got := string(drawLogLine(drawing, nil)); !isShown || !strings.HasSuffix("^"+got, c.wantEnd) || len(got) > maxLogLine {
			t.Errorf("%.40q is shown as %q", c.line, got)
		}
	}
}

func TestNestedAndCloseResults(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "chemist")
	job := "jobs/" + u.run("run: sh fit.sh {x}\nsweep: {params: {x: [2, 1]}}", "fit.sh",
		`echo '{"train": {"loss": 1}, "eval": {"loss": 76.40267'$1'1}, "grad_accum": 4}' > results.json`)
	u.get(job+"/sweep", `"eval.loss" selected`, ">76.402671<", ">76.402672<")
	u.get(job+"/tasks/0", ">76.4026721<")
	fields := parseFields(`{"classes":{` + strings.Repeat(`"a":{"b":1},`, 200) + `"z":1},"loss":2}`)
	if len(fields) != maxFields || fields[0].Name != "classes.a.b" || findField(fields, "loss").Number != 2 {
		t.Errorf("a large object gives %v", fields)
	}
}

func TestOutputsArePagedInCountingOrder(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "sampler")
	task := "jobs/" + u.run("run: touch $(seq -f s%g 52)\noutputs: ['s*']") + "/tasks/0"
	u.get(task, "?files=2")
	if got := findGroups(u.get(task+"?files=2"), `download><bdi>(\w+)`); got != "s51 s52" {
		t.Errorf("the second page has %q", got)
	}
}
