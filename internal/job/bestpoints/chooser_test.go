// SPDX-License-Identifier: Apache-2.0

package bestpoints

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	dataParam = `params {name: "data" choices {values: [{string_value: "a"}, {string_value: "b"}]}} `
	idParam   = `params {name: "id" choices {values: [{int_value: 7 text: "007"}, {string_value: "8"}]}} `
	seedParam = `params {name: "seed" repeat: 2} `
	grid      = "sampler: SAMPLER_GRID " + dataParam + idParam + seedParam
)

func newTestSpec(t *testing.T, sweep, metric string) *volleyv1.JobSpec {
	t.Helper()
	spec := &volleyv1.JobSpec{}
	if err := prototext.Unmarshal([]byte("space {sweep {"+sweep+`}} metric {name: "loss" `+metric+"}"), spec); err != nil {
		t.Fatal(err)
	}
	return spec
}

// newWaitingSpec returns a sweep with examples of the source, as a job file makes it.
func newWaitingSpec(t *testing.T, text string, source *volleyv1.JobSpec, best uint64) *volleyv1.JobSpec {
	t.Helper()
	spec := newTestSpec(t, text, "")
	spec.Deferred = &volleyv1.Deferred{BestPoints: best}
	sweep := spec.GetSpace().GetSweep()
	names, _, err := Names(source, sweep)
	if err != nil {
		t.Fatal(err)
	}
	examples, err := Examples(source.GetSpace().GetSweep(), names)
	if err != nil {
		t.Fatal(err)
	}
	if beginsSearch(sweep) {
		sweep.StartPoints = examples
	} else {
		sweep.Table = examples
	}
	return spec
}

func TestChooser(t *testing.T) {
	t.Parallel()
	const list = "sampler: SAMPLER_LIST "
	for name, tt := range map[string]struct {
		sweep, metric string
		best          uint64
		want          string
	}{
		"tasks":                {list, "", 2, `{"data":"b","id":"8","seed":1} {"data":"b","id":"8","seed":0}`},
		"without the averaged": {list, `over: "seed"`, 2, `{"data":"b","id":"8"} {"data":"b","id":7}`},
		"with new values":      {list + `params {name: "seed" repeat: 1}`, "", 2, `{"data":"b","id":"8","seed":0} {"data":"b","id":7,"seed":0}`},
		"for each value":       {list, `over: "seed" per: "data"`, 1, `{"data":"b","id":"8"} {"data":"a","id":"8"}`},
		"one winner for both":  {list + dataParam, `over: "seed" per: "data"`, 1, `{"id":"8","data":"a"} {"id":"8","data":"b"}`},
		"start of a search":    {"sampler: SAMPLER_RANDOM points: 1 " + idParam + seedParam, "", 1, `{"id":"8","seed":0} {"id":"8","seed":1}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := newTestSpec(t, grid, tt.metric)
			spec := newWaitingSpec(t, tt.sweep, source, tt.best)
			chooser, err := NewChooser(spec, source)
			if err != nil {
				t.Fatal(err)
			}
			for rank := range uint64(8) {
				if _, err := chooser.Add(&volleyv1.Child{Index: 7 - rank}); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := chooser.ReplaceExamples(); err != nil {
				t.Fatal(err)
			}
			space, err := sharding.NewSpace(spec.GetSpace().GetSweep())
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, point := range space.Points(0) {
				got = append(got, point.String())
			}
			if diff := cmp.Diff(tt.want, strings.Join(got, " ")); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestChooserRefusesSourceWithOtherParameters(t *testing.T) {
	t.Parallel()
	spec := newWaitingSpec(t, "sampler: SAMPLER_LIST", newTestSpec(t, grid, ""), 1)
	_, err := NewChooser(spec, newTestSpec(t, "sampler: SAMPLER_GRID "+idParam, ""))
	if err == nil || !strings.Contains(err.Error(), "submitted for data, id, seed") {
		t.Errorf("got %v", err)
	}
}

func TestExamplesHaveEachText(t *testing.T) {
	t.Parallel()
	source := newTestSpec(t, "sampler: SAMPLER_GRID "+dataParam+`params {name: "n" repeat: 1000000000}`, "")
	examples, err := Examples(source.GetSpace().GetSweep(), []string{"n", "data"})
	if err != nil {
		t.Fatal(err)
	}
	if cells := examples.GetCells(); len(cells) > 2*maxExamples || cells[len(cells)-1].GetStringValue() != "b" {
		t.Errorf("%d cells, the last is %v", len(cells), cells[len(cells)-1])
	}
}
