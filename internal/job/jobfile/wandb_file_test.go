// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/sharding"
)

// parseWandb parses a grid over one parameter, changed by settings.
func parseWandb(settings ...string) (*File, error) {
	getenv := func(name string) (string, bool) { return "/d", name == "DATA" }
	return parse("s.yaml", []byte("program: t.py\nmethod: grid\nmetric: {name: loss}\nparameters: {x: {values: [1, 2]}}\n"), Options{Set: settings, Getenv: getenv})
}

func TestWandbDistributions(t *testing.T) {
	t.Parallel()
	// The values below which 10 %, 50 % and 90 % of the draws lie.
	for param, want := range map[string][3]float64{
		"min: 1, max: 3":   {1, 2, 3},
		"min: 1, max: 3.0": {1.2, 2, 2.8},
		"values: [1, 2, 3, 4], probabilities: [0.6, 0, 0.35, 0.05]":   {1, 1, 3},
		"values: [1, 2, 1, 1, 3]":                                     {1, 1, 3},
		"distribution: constant, value: 1_000":                        {1000, 1000, 1000},
		"distribution: q_uniform, min: 0, max: 1, q: 0.25":            {0, 0.5, 1},
		"distribution: log_uniform, min: -10, max: 0":                 {math.Exp(-9), math.Exp(-5), math.Exp(-1)},
		"distribution: inv_log_uniform, min: 0, max: 10":              {math.Exp(-9), math.Exp(-5), math.Exp(-1)},
		"distribution: log_uniform_values, min: '1e-10', max: 1":      {1e-9, 1e-5, 0.1},
		"distribution: inv_log_uniform_values, min: 1e-10, max: 1":    {1e-9, 1e-5, 0.1},
		"distribution: q_log_uniform, min: 0, max: 2":                 {1, 3, 6},
		"distribution: q_log_uniform_values, min: 32, max: 256, q: 8": {40, 88, 208},
		"distribution: normal, mu: 10, sigma: 2":                      {7.437, 10, 12.563},
		"distribution: q_normal":                                      {-1, 0, 1},
		"distribution: log_normal":                                    {0.2776, 1, 3.602},
		"distribution: q_log_normal, q: 0.5":                          {0.5, 1, 3.5},
		"distribution: beta, a: 2, b: 5":                              {0.0926, 0.2644, 0.5103},
		"distribution: q_beta, a: 0.5, b: 0.5, q: 0.01":               {0.02, 0.5, 0.98},
	} {
		f, err := parseWandb("method=bayes", "run_cap=1", "parameters.x={"+param+"}")
		if err != nil || len(f.Warnings) > 0 {
			t.Fatalf("%s: %v, %v", param, err, f)
		}
		space, _ := sharding.NewSpace(f.Spec.GetSpace().GetSweep())
		cube := sharding.SearchSpace{Space: space}
		for i, p := range []float64{0.1, 0.5, 0.9} {
			point, _ := cube.PointAt([]float64{p})
			x, _ := point.Get("x")
			at, ok := cube.Locate(point)
			if math.Abs(x.Float()-want[i]) > math.Abs(want[i])/1000 || !ok || p < at[0].Low || p > at[0].High {
				t.Errorf("%s: at %v is %v, which is located at %v; want %v", param, p, x, at, want[i])
			}
		}
	}
}

func TestWandbFile(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"name=My sweep/2":      `My-sweep-2 [python3 t.py ${args}] GOAL_MIN`,
		"metric.goal=maximize": "GOAL_MAX",
		"run_cap=1":            `[{"x":1}]`,
		"parameters={size: {values: [yes, 'no', ~]}}":                      `[{"size":true} {"size":"no"} {"size":null}]`,
		"parameters={o: {parameters: {lr: {value: [1, 2]}}}}":              `[o] [{"o.lr":[1,2]}]`,
		"parameters.x={distribution: q_uniform, min: 0, max: 0.4, q: 0.1}": `[{"x":0} {"x":0.1} {"x":0.2} {"x":0.3}]`,
		"early_terminate={type: hyperband, min_iter: 3}":                   "stop 3 3 0",
		"early_terminate={type: hyperband, max_iter: 27, s: 2}":            "stop 3 3 27",
		"early_terminate={type: hyperband, max_iter: 10, s: 9, eta: 2}":    "stop 1 2 8",
		"command=['${env}', sh, '${program}', '${envvar:DATA}/{x}']":       "[sh t.py /d/{{x}}]",
		"command=['${env}', A=1, '${program}']":                            "[env A=1 t.py]",

		"command=[t]":                     "all runs are the same unless",
		"command=[t, '${arg}']":           "is no macro",
		"command=[t, '${envvar:X}']":      "the variable X is not set",
		"method=random":                   "ends after 50 runs",
		"method=custom":                   "must be one of grid, random, bayes",
		"method=bayes; metric=~":          "tpe needs a metric",
		"metric.target=1":                 "metric.target is ignored",
		"program=~":                       "names no program",
		"job=a/b":                         "cannot run jobs of W&B Launch",
		"early_terminate=hyperband":       "needs min_iter or max_iter",
		"parameters.x=3":                  "parameters.x must be a mapping",
		"parameters.x.q=3":                "parameters.x.q is ignored",
		"parameters.x.probabilities=[1]":  "2 values and 1 probabilities",
		"parameters.x={min: 0}":           "needs `value` or `values`",
		"parameters.x={min: 0, max: 0.5}": "a grid takes values",
		"method=random; parameters.x={distribution: log_uniform, min: 1e-5, max: 0.1}": "is an exponent of e",
	} {
		f, err := parseWandb(strings.Split(settings, "; ")...)
		got := fmt.Sprint(err)
		if err == nil {
			sweep, stop := f.Spec.GetSpace().GetSweep(), f.Spec.GetStop()
			space, _ := sharding.NewSpace(sweep)
			var points []string
			for _, point := range space.Points(0) {
				points = append(points, string(point.AppendWritten(nil)))
			}
			got = fmt.Sprintln(f.Spec.GetName(), f.Spec.GetCommand(), f.Spec.GetMetric().GetGoal(), sweep.GetWandb().GetGroups(), points,
				"stop", stop.GetMinStep(), stop.GetFactor(), stop.GetMaxStep(), finding.Sentences(f.Warnings))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", settings, got, want)
		}
	}
}

func TestWandbFileWithValuesOfAnyKind(t *testing.T) {
	t.Parallel()
	inner := []string{"env", "sweep", "parameters.x", "parameters.x.values", "parameters.x.parameters", "parameters.x.distribution", "early_terminate.max_iter"}
	for _, key := range slices.Concat(wandbKeys, inner) {
		for _, value := range []string{"~", "-1", ".inf", "a", "[]", "[[a]]", "{}", "{a: b}"} {
			if f, err := parseWandb(key + "=" + value); err == nil && f.Spec.GetSpace().GetSweep().GetWandb() == nil {
				t.Errorf("%s=%s gives neither a sweep nor an error", key, value)
			}
		}
	}
}
