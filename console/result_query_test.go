// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"image"
	"image/png"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/cluster/pki"
)

// One seed of "lucky" is the best of all, and its other diverges. One of "broken" fails.
const sweepWithSeeds = `name: seeds
run: sh fit.sh {opt} {seed}
sweep: {params: {opt: [steady, noisy, lucky, broken], seed: [1, 2]}}
`

const fitWithSeeds = `case $1$2 in
steady1) v=3;; steady2) v=5;; noisy1) v=2;; noisy2) v=8;; lucky1) v=1;; lucky2) v=NaN;; broken1) v=7;; *) exit 1;;
esac
echo "{\"loss\": $v, \"eval\": {\"acc\": $2}, \"note\": \"=1+1 請求\"}" > results.json`

func TestSweepFiltersAndAverages(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "averager")
	for _, metric := range []string{"", "metric: {name: loss, goal: min}", "metric: {name: loss, goal: min, score: best, over: seed}"} {
		sweep := "jobs/" + u.run(sweepWithSeeds+metric, "fit.sh", fitWithSeeds) + "/sweep?metric=loss&"
		for address, want := range map[string]string{
			"where=":                          "1 2 3 5 7 8",
			"where=seed>1":                    "5 8",
			"over=seed":                       "4 5 1 7",
			"over=seed&goal=max":              "5 4 7 1",
			"over=seed&where=seed<2":          "1 2 3 7",
			"over=seed&over=opt&where=loss>4": "6.66667",
			"over=sed":                        "",
		} {
			if got := findGroups(u.get(sweep+address), `<td title="[^"]*"><b>([^<]*)`); got != want {
				t.Errorf("%q, %s: the ranking has %q, want %q", metric, address, got, want)
			}
		}
		const unscored = "not reported), and so not ranked: 1 of 8"
		u.get(sweep, unscored)
		u.get(sweep+"over=seed", "± 1.41421", "2 of 2 tasks", "1 of 2 tasks", "<bdi>1.5</bdi>", unscored)
		u.get(sweep+"where=sed>1", "there is no column", `value="sed&gt;1"`)
		u.get(sweep+"where=seed>9", "no row matches")
	}
}

func TestResultsDownloadForSpreadsheets(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "downloader")
	file := "jobs/" + u.run(sweepWithSeeds, "fit.sh", fitWithSeeds) + "/results.csv"
	for address, rows := range map[string]int{"": 8, "?where=seed<2": 4, "?failed=1": 1, "?over=opt": 2} {
		if got := u.get(file + address); strings.Count(got, "\n") != rows+1 || !strings.HasPrefix(got, "\ufeff") {
			t.Errorf("%s: want a mark, a heading and %d rows:\n%s", address, rows, got)
		}
	}
	u.get(file, ",'=1+1 請求,")
	u.get(file+"?over=seed", "opt,count,leftOut,loss.mean,loss.std", "steady,2,0,4,1.414")
	checkStatuses(u, http.MethodGet, http.StatusBadRequest, file+"?where=(", file+"?over=loss")
	checkStatuses(sharedCluster.signIn(t, pki.Submitter, "colleague"), http.MethodGet, http.StatusForbidden, file)
}

func TestHugeResultsAreRefused(t *testing.T) {
	t.Parallel()
	u := newCluster(t).signIn(t, pki.Submitter, "ann")
	job := "jobs/" + u.submit("{run: 'true', array: 100000000}")
	u.get(job+"/gallery", "at most 100,000 rows")
	checkStatuses(u, http.MethodGet, http.StatusBadRequest, job+"/results.csv")
}

// labelImages runs a map over five images, the last of which fails.
func labelImages(u *testUser) (id string) {
	var picture strings.Builder
	must(0, png.Encode(&picture, image.NewNRGBA(image.Rect(0, 0, 720, 400))))
	files := []string{"label.sh", `case $1 in
*0.png) row='"cat", "Confidence": 0.5';; *1.png) row='"<犬>", "Confidence": 0.75';;
*2.png) row='["cat", "<犬>"], "Confidence": 1e-3';; *3.png) row='"cat", "Confidence": 0.912345678';; *) exit 3;;
esac
cp "$1" mask.png
echo "{\"amount\": 1234567.89, \"class_id\": 1, \"Prediction\": $row}" > results.json`}
	for i := range 5 {
		files = append(files, fmt.Sprintf("in%d.png", i), picture.String())
	}
	return u.run("name: photos\nrun: sh label.sh {path}\nmap: {over: 'in*.png'}\noutputs: [mask.png]", files...)
}

func TestGalleryFiltersByLabelAndSortsByScore(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "curator")
	job := "jobs/" + labelImages(u)
	for address, want := range map[string]string{
		"": "3 1 0 2 4", "order=index": "0 1 2 3 4", "label=cat&order=ascending": "2 0 3", "label=" + url.QueryEscape("<犬>"): "1 2",
		"where=Confidence<0.6": "0 2", "by=file&label=in1.png": "1", "sort=file": "4 3 2 1 0", "label=none": "", "sort=none": "",
	} {
		if got := findGroups(u.get(job+"/gallery?"+address), `data-index="(\d+)`); got != want {
			t.Errorf("%s shows %q, want %q", address, got, want)
		}
	}
	images := strings.Fields(findGroups(u.get(job+"/gallery", "cat (3)", "&lt;犬&gt; (2)"), `src="(jobs/[^"]*)`))
	if len(images) != 5+4 || must(png.DecodeConfig(strings.NewReader(u.get(images[1])))).Width != tilePixels {
		t.Errorf("the images are %q", images)
	}
	u.get(job+"/gallery", `title="0.912345678"><bdi>0.912346<`)
	u.get(job+"/rows", ">1234567.89<", ">0.912345678<", `class="error"`, job+"/gallery")
	checkStatuses(u, http.MethodGet, http.StatusBadRequest, job+"/gallery?order=up")
	checkStatuses(sharedCluster.signIn(t, pki.Submitter, "colleague"), http.MethodGet, http.StatusForbidden, job+"/gallery")
}

func TestCutResultsHaveTheirTotals(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "counter")
	job := "jobs/" + u.run("run: sh fit.sh\narray: 27", "fit.sh", `echo "{\"loss\": 7654321.25 $(seq -f ',"v%g": 1' 119)}" > results.json`)
	u.get(job+"/sweep", "25 of 27 shown", "<b>7654321.25</b>", "Further columns")
	u.get(job+"/tasks/0", "100 of 120 shown")
}
