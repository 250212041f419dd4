// SPDX-License-Identifier: Apache-2.0

package console

import (
	"html"
	"net/http"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/cluster/pki"
)

const sweepWithCurves = `
command: [sh, train.sh, "{opt}", "{seed}"]
metric: {name: loss, goal: min, pattern: 'step (?P<step>\d+) loss (\S+) acc (?P<acc>\S+)'}
`

const trainWithCurves = `for step in 1 2 3; do echo "step $step loss $((${#1} + $2 - step)) acc 0.$step"; done`

func TestSweepsAreCompared(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "comparer")
	first := u.run("name: base\nsweep: {params: {opt: [adam], seed: [1, 2, 3]}}"+sweepWithCurves, "train.sh", trainWithCurves)
	second := u.run("name: other\nsweep: {params: {opt: [adam, '<b>a_|</b>'], seed: [4, 6]}}"+sweepWithCurves, "train.sh", trainWithCurves)
	u.get("jobs?user=comparer", `form="compare" name="job" value="`+first+`"`)
	jobs := "?job=" + first + "&job=other&job=" + second + "&job="
	for choices, want := range map[string]string{
		"&column=loss":        "base adam 3 3.0 ± 1.0 other adam 2 6.0 ± 1.4 other <b>a_|</b> 2 12.0 ± 1.4",
		"&column=loss&where=": "base 3 3.0 ± 1.0 other 4 9.0 ± 3.7",
		"&column=loss&by=opt&merge=1&where=loss%3C10": "adam 5 4.2 ± 1.9",
		"&where=sed>1": "",
	} {
		if got := findGroups(u.get("jobs/compare"+jobs+choices), `<td class="[^"]*"><bdi>([^<]*)`); got != want {
			t.Errorf("%s: the table has %q, want %q", choices, got, want)
		}
	}
	edited := u.run("name: edited\nsweep: {params: {opt: [adam], seed: [7]}}"+sweepWithCurves, "train.sh", trainWithCurves+"; true")
	apart := u.get("jobs/compare?merge=1&by=opt&column=loss&job="+first+"&job="+edited, "is kept apart: train.sh changed since job "+first)
	if got := findGroups(apart, `<td class="[^"]*"><bdi>([^<]*)`); !strings.HasPrefix(got, first+" adam 3 ") {
		t.Errorf("an edited program is averaged with the first: %q", got)
	}
	page := u.get("jobs/compare"+jobs+"&curve=acc", "acc by step", "base, adam (n = 3)", "volley results "+first+" "+second+" --by opt")
	if strings.Count(page, "<polygon") != 3 || strings.Contains(page, "<b>a_") {
		t.Errorf("want three bands, and no markup of a user:\n%s", page)
	}
	if link := findGroups(page, `<code>(http[^<]*)`); link == "" || strings.Contains(link, u.console.root) {
		t.Errorf("the link to share is %q", link)
	}
	downloads := strings.Fields(findGroups(page, `href="(comparison/[^"]*)`))
	for i, want := range []string{`&lt;b&gt;a\_\|&lt;/b&gt;`, `$12.0 \pm 1.4$`, "base,adam,3,3,1,", html.EscapeString("other, <b>a_|</b> (n = 2)")} {
		u.get(downloads[i], want)
	}
	u.get("jobs/compare", "Tick some jobs")
	checkStatuses(u, http.MethodGet, http.StatusNotFound, "jobs/compare?job=99999999", "comparison/results.html"+jobs)
	checkStatuses(u, http.MethodGet, http.StatusBadRequest, "comparison/results.md", "comparison/results.svg"+jobs+"&where=(", "jobs/compare?"+strings.Repeat("job=1&", maxComparedJobs+1))
	checkStatuses(sharedCluster.signIn(t, pki.Submitter, "colleague"), http.MethodGet, http.StatusForbidden, append(downloads, "jobs/compare?job="+first)...)
}

func TestComparisonPrefersValuesAtTheBestStep(t *testing.T) {
	got := chooseUsualColumns(strings.Fields("loss loss_score acc time best_step acc_at_best"), []string{"loss_score"})
	if want := "loss_score best_step acc_at_best loss acc"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
