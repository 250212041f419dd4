// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	twoVariants = `sampler: SAMPLER_LIST table {columns: "opt" cells: [{string_value: "sgd"}, {string_value: "adam"}]} `
	twoSeeds    = `params {name: "seed" repeat: 2} `
	searchAxes  = `params {name: "lr" float_range {min: 0.1 max: 1}} params {name: "opt" choices {values: [{string_value: "sgd"}, {string_value: "adam"}]}} `
	sgdMomentum = `params {name: "m" when: "opt == 'sgd'" choices {values: [{int_value: 1}, {int_value: 2}]}} `
)

func spaceOfText(t *testing.T, text string) (*volleyv1.Sweep, *Space, error) {
	t.Helper()
	sw := &volleyv1.Sweep{}
	if err := prototext.Unmarshal([]byte(text), sw); err != nil {
		t.Fatal(err)
	}
	s, err := NewSpace(sw)
	return sw, s, err
}

func pointsOfText(t *testing.T, text string) (points []string) {
	t.Helper()
	_, s, err := spaceOfText(t, text)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range s.Points(0) {
		points = append(points, string(p.AppendWritten(nil)))
	}
	return points
}

func TestCrossedRowsEqualTheirGrid(t *testing.T) {
	t.Parallel()
	const grid = `sampler: SAMPLER_GRID params {name: "opt" choices {values: [{string_value: "sgd"}, {string_value: "adam"}]}} `
	for name, rest := range map[string]string{
		"repeat":  twoSeeds,
		"range":   `params {name: "lr" float_range {min: 0.001 max: 1 steps: 3 scale: SCALE_LOG}}` + twoSeeds,
		"when":    sgdMomentum + twoSeeds,
		"exclude": twoSeeds + `exclude: "opt == 'sgd' && seed == 1"`,
		"dotted":  `params {name: "a_b" written_name: "a.b" choices {values: [{double_value: 3.1 text: "3.10"}]}}`,
	} {
		if diff := cmp.Diff(pointsOfText(t, grid+rest), pointsOfText(t, twoVariants+rest)); diff != "" {
			t.Errorf("%s (-grid +crossed):\n%s", name, diff)
		}
	}
}

func TestCrossedRowsAreNotListed(t *testing.T) {
	t.Parallel()
	_, s, err := spaceOfText(t, twoVariants+`params {name: "seed" repeat: 1000000000000}`)
	if err != nil {
		t.Fatal(err)
	}
	if last, _ := s.At(s.Len() - 1); last.String() != `{"opt":"adam","seed":999999999999}` {
		t.Errorf("the last point is %s", last)
	}
}

func TestStartPointsComeBeforeTheSameDraws(t *testing.T) {
	t.Parallel()
	const starts = `start_points {columns: ["opt", "lr"] cells: [{string_value: "none"}, {int_value: 7}, {string_value: "sgd"}, {}]}`
	for _, sampler := range []string{"RANDOM", "SOBOL", "LHS"} {
		search := "sampler: SAMPLER_" + sampler + " points: 5 " + searchAxes + twoSeeds
		plain := pointsOfText(t, search)
		got := pointsOfText(t, search+starts)
		want := slices.Concat([]string{`{"lr":7,"opt":"none","seed":0}`, `{"lr":7,"opt":"none","seed":1}`}, got[2:4], plain[:6])
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", sampler, diff)
		}
		alone := pointsOfText(t, search+`start_points {columns: "opt" cells {string_value: "sgd"}}`)[0]
		if !strings.HasPrefix(alone, `{"lr":0.`) || alone != got[2] {
			t.Errorf("%s: a start point without lr is %s alone, and %s after another", sampler, alone, got[2])
		}
	}
}

func TestStartPointsHeedConditions(t *testing.T) {
	t.Parallel()
	const search = "sampler: SAMPLER_RANDOM points: 3 " + searchAxes + sgdMomentum
	for _, tt := range []struct{ rest, want string }{
		{`start_points {columns: "m" cells {int_value: 9}}`, `"opt":"sgd","m":9}`},
		{`start_points {columns: ["opt", "m"] cells: [{string_value: "adam"}, {int_value: 9}]}`, `"opt":"adam"}`},
		{`start_points {columns: "lr" cells {int_value: 9}} exclude: "opt == 'sgd'"`, `{"lr":9,"opt":"adam"}`},
		{`start_points {columns: "lr" cells: [{int_value: 9}, {int_value: 2}]} exclude: "lr > 5"`, `{"lr":2,`},
		{`start_points {columns: "m" cells {double_value: 2 text: "2.0"}}`, `"m":2}`},
	} {
		if got := pointsOfText(t, search+tt.rest); len(got) != 3 || !strings.Contains(got[0], tt.want) {
			t.Errorf("%s: got %s, want 3 points and %s in the first", tt.rest, got, tt.want)
		}
	}
}

func TestDistinctKeepsStartPoints(t *testing.T) {
	t.Parallel()
	sw, s, err := spaceOfText(t, `sampler: SAMPLER_RANDOM points: 9 params {name: "n" int_range {min: 1 max: 2}}
		start_points {columns: "n" cells: [{int_value: 2}, {int_value: 7}, {int_value: 2}]}`)
	if err != nil {
		t.Fatal(err)
	}
	rows, all := Distinct(sw, s)
	var got []int64
	for _, cell := range rows.GetCells() {
		got = append(got, cell.GetIntValue())
	}
	if !all || !slices.Equal(got, []int64{2, 7, 1}) {
		t.Errorf("got %v, all: %t", got, all)
	}
}

func TestGivenPointsAreChecked(t *testing.T) {
	t.Parallel()
	const search = "sampler: SAMPLER_RANDOM points: 1 " + searchAxes + twoSeeds
	for text, want := range map[string]string{
		twoVariants + `params {name: "opt" repeat: 2}`:                                  "defined twice",
		twoVariants + `params {name: "n" repeat: 9000000000000000000}`:                  "more than 2^63-1",
		twoVariants + sgdMomentum + `params {name: "n" repeat: 9000000}`:                "examines at most",
		twoVariants + `start_points {}`:                                                 "draws no points",
		search + `start_points {}`:                                                      "has no values",
		search + `start_points {columns: ["lr", "opt"] cells {}}`:                       "do not fill",
		search + `start_points {columns: "x" cells {}}`:                                 "no parameter",
		search + `start_points {columns: "seed" cells {}}`:                              "is a repeat",
		search + `start_points {columns: "lr" cells {double_value: nan}}`:               "finite",
		search + `start_points {columns: "lr" cells: [{int_value: 1}, {int_value: 2}]}`: "at least 2",
	} {
		if _, _, err := spaceOfText(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
