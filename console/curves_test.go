// SPDX-License-Identifier: Apache-2.0

package console

import (
	"math"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The higher its rate, the worse a trial is, and the one with the highest diverges.
const sweepToExplore = `
command: [awk, -v, "rate={rate}", -f, train.awk]
env: {LABEL: "{opt-name} {decay}"}
metric: {name: loss, goal: min, pattern: 'step (?P<step>\d+) loss (\S+) acc (?P<acc>\S+) speed (?P<speed>\S+)'}
sweep:
  sampler: zip
  params:
    rate: [0.00001, 0.00003, 0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 1]
    opt-name: [adam, '<s"gd>', adam, '<s"gd>', adam, '<s"gd>', adam, '<s"gd>', 7, adam]
    decay: [0.123456789, 0.123456789, 0.2, 0.2, 0.2, 0.2, 0.3, 0.3, 0.3, 0.3]
`

const trainLong = `BEGIN { for (s = 1; s <= 900; s++) print "step", s, "loss", (rate == 1 && s > 800 ? 55000 : 1 + rate + s % 2 / 2), "acc", s / 900, "speed", 3 }`

func TestCurveView(t *testing.T) {
	type series = volleyv1.MetricSeries
	const all = math.MaxUint64
	nan := math.NaN()
	for name, c := range map[string]struct {
		view         curveView
		steps        []uint64
		values, want []float64
	}{
		"as reported":        {curveView{0, 0, all}, []uint64{1, 2}, []float64{4, 1}, []float64{4, 1}},
		"no lean to zero":    {curveView{0.99, 0, all}, []uint64{1, 2, 3}, []float64{5, 5, 5}, []float64{5, 5, 5}},
		"smoothed":           {curveView{0.5, 0, all}, []uint64{10, 20, 30}, []float64{4, 1, 9}, []float64{4, 2, 6}},
		"smoothed, then cut": {curveView{0.5, 20, 30}, []uint64{10, 20, 30}, []float64{4, 1, 9}, []float64{2, 6}},
		"gaps stay":          {curveView{0.5, 0, all}, []uint64{1, 2, 3}, []float64{4, nan, 1}, []float64{4, nan, 2}},
		"one value":          {curveView{0.9, 0, all}, []uint64{7}, []float64{4}, []float64{4}},
		"huge values":        {curveView{0.5, 0, all}, []uint64{1, 2}, []float64{-1.5e308, 1.5e308}, []float64{-1.5e308, 0.5e308}},
		"between two steps":  {curveView{0, 11, 19}, []uint64{10, 20}, []float64{4, 1}, []float64{}},
	} {
		s := &series{Steps: c.steps, Values: c.values}
		c.view.apply(s)
		if diff := cmp.Diff(c.want, s.GetValues(), cmpopts.EquateApprox(1e-9, 0), cmpopts.EquateNaNs()); diff != "" || len(s.GetSteps()) != len(c.want) {
			t.Errorf("%s has the steps %v (-want +got):\n%s", name, s.GetSteps(), diff)
		}
	}
}

func TestShortAndLongCurvesAreSmoothedAlike(t *testing.T) {
	var dense, thinned volleyv1.MetricSeries
	for step := range uint64(10_000) {
		for s, isKept := range map[*volleyv1.MetricSeries]bool{&dense: step <= 500, &thinned: step%10 == 0} {
			if isKept {
				s.Steps = append(s.Steps, step)
				s.Values = append(s.Values, float64(step))
			}
		}
	}
	curveView{0.9, 500, 500}.apply(&dense, &thinned)
	a := dense.Values[0]
	if b := thinned.Values[0]; math.Abs(a-b) > 10 || a > 450 {
		t.Errorf("at step 500, the same line is smoothed to %v and %v", a, b)
	}
}

// chartNames lists the charts of a page that have steps.
func chartNames(page string) string {
	return findGroups(page, `data-drag="steps"[^>]*><svg role="img" aria-label="([^"]*)`)
}

func TestCurvesAreExplored(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "explorer")
	id := u.run(sweepToExplore, "train.awk", trainLong)
	sweep := "jobs/" + id + "/sweep?"
	for address, usual := range map[string]string{sweep: "loss acc", "jobs/" + id + "/tasks/0?": "loss acc speed", "jobs/compare?job=" + id + "&": "loss"} {
		for choice, want := range map[string]string{"": usual, "curve=speed&curve=loss": "loss speed", "curve=gone": usual, "from=5000": ""} {
			if got := chartNames(u.get(address + choice)); got != want {
				t.Errorf("%s%s has the charts %q, want %q", address, choice, got, want)
			}
		}
		u.get(address+"from=5000", "No values at these steps.", "All steps")
		for _, steps := range []string{"from=1e2&to=104", "from=104&to=100"} {
			if got := findGroups(u.get(address+"curve=loss&"+steps), `class="x" [^>]*>(10\d)<`); got != "100 101 102 103 104" {
				t.Errorf("%s%s has the steps %q", address, steps, got)
			}
		}
		const topTick = `>(1\.5)</text><text class="x"`
		lastSteps := address + "curve=loss&from=700&to=800&where=rate<0.01"
		if findGroups(u.get(lastSteps), topTick) == "" || findGroups(u.get(lastSteps+"&smooth=0.7", `value="0.7" selected`), topTick) != "" {
			t.Errorf("%s: smoothing does not narrow the scale", address)
		}
		checkStatuses(u, http.MethodGet, http.StatusBadRequest, address+"smooth=1", address+"smooth=NaN", address+"from=-1", address+"to=1.5", address+"to=x")
	}

	if got := strings.Count(u.get(sweep), "Off the scale, up to 55000"); got != 5 {
		t.Errorf("%d charts say that a value is off the scale, want the curves, three parameters and parallel coordinates", got)
	}
	page := u.get(sweep+"color=opt-name&smooth=0.9", `<li class="c1"><bdi>&lt;s&#34;gd&gt;`, `type="hidden" name="smooth" value="0.9"`, `type="hidden" name="color" value="opt-name"`)
	if got := findGroups(page, `class="tint (\w+)"`); got != "c2 c1 c2 c1 c2 c1 c2 c1 c0 c2" {
		t.Errorf("the ranking has the colours %q", got)
	}
	if link := findGroups(page, `<code>(http[^<]*)`); !strings.HasSuffix(link, ":7490/"+sweep+"color=opt-name&smooth=0.9") {
		t.Errorf("the link to share is %q", link)
	}
	u.get(sweep+"color=rate", `class="shade0 best"`)
	u.get(sweep+"color=rate&over=rate", `class="rank0 best"`)
	checkStatuses(u, http.MethodGet, http.StatusBadRequest, sweep+"color=rat")
	if got := findGroups(u.get(sweep+"curve=loss&where="+url.QueryEscape("param.rate >= 0.1")), `<a href="jobs/\d+/tasks/(\d+)" class="rank`); !strings.HasPrefix(got, "9 8 9 8") {
		t.Errorf("the filtered charts have the trials %q", got)
	}
}
