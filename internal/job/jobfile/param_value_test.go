// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// loadText loads a job file that lies beside the table d.jsonl.
func loadText(t *testing.T, job string, o Options) (*Loaded, error) {
	t.Helper()
	dir := tree(t, map[string]string{"job.yaml": job, "d.jsonl": `{"x": 1.0, "unit price": 2}` + "\n" + `{"x": -0.00001}` + "\n", "data/c.csv": "a\n1\n"})
	l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), o)
	if err == nil {
		t.Cleanup(l.Close)
	}
	return l, err
}

// sweepPoints returns the points of a job's sweep.
func sweepPoints(t *testing.T, spec *volleyv1.JobSpec) (points []sharding.Point) {
	t.Helper()
	space, err := sharding.NewSpace(spec.GetSpace().GetSweep())
	if err != nil {
		t.Fatal(err)
	}
	for i := range space.Len() {
		p, err := space.At(i)
		if err != nil {
			t.Fatal(err)
		}
		points = append(points, p)
	}
	return points
}

// lastWords returns the last word of the command of each task of a sweep.
func lastWords(t *testing.T, spec *volleyv1.JobSpec) (words []string) {
	t.Helper()
	template, err := sharding.ParseTemplate(spec.GetCommand()[len(spec.GetCommand())-1])
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range sweepPoints(t, spec) {
		word, err := template.AppendPoint(nil, p, nil)
		if err != nil {
			t.Fatal(err)
		}
		words = append(words, string(word))
	}
	return words
}

func TestValuesArriveAsWritten(t *testing.T) {
	t.Parallel()
	for sweep, want := range map[string]string{
		"params: {x: [-0.00001, 0.12345678901234567890123, 12345678901234567890.5]}": "-0.00001 0.12345678901234567890123 12345678901234567890.5",
		"params: {x: [1., -.00002, +3.0, .5, 1e3, 1e-5, 0x10, 007]}":                 "1. -.00002 +3.0 .5 1e3 1e-5 0x10 007",
		"params: {x: [2E50, 8e10442, 1_000, +5, True, yes, 0o17, 01e2, -0]}":         "2E50 8e10442 1_000 +5 True yes 0o17 01e2 -0",
		"params: {x: [[1e3, .5, True, +5]]}":                                         `[1e3,0.5,true,"+5"]`,
		"params: {x: [123456789012345678901234567890]}":                              "123456789012345678901234567890",
		"params: {x: {float: [0.5, 1.0], steps: 3}}":                                 "0.5 0.75 1.0",
		"params: {x: {float: [0, 1.5], steps: 4}}":                                   "0 0.5 1.0 1.5",
		"params: {x: {float: [0, 1], steps: 3}}":                                     "0 0.5 1",
		"params: {x: {float: [-0.00002, 0.00002], steps: 3}}":                        "-0.00002 0.0 0.00002",
		"params: {x: {log: [1e-5, 1.0], steps: 2}}":                                  "1e-05 1.0",
		"params: {x: {log: [16, 1024], steps: 4}}":                                   "16 64 256 1024",
		"sampler: random, points: 1, params: {x: {float: [1.0, 1.0]}}":               "1.0",
		"params: {x: [[16], [64, 32], []]}":                                          "[16] [64,32] []",
		`params: {x: [{b: 1.0, a: [007, "<é>", null, true]}]}`:                       `{"b":1.0,"a":["007","<é>",null,true]}`,
		"sampler: list, points: [{x: [1, 2]}, {x: {k: v}}]":                          `[1,2] {"k":"v"}`,
		"sampler: file, file: d.jsonl":                                               "1.0 -0.00001",
	} {
		l, err := loadText(t, "command: [echo, '{x}']\nsweep: {"+sweep+"}\n", Options{})
		if err != nil {
			t.Errorf("%s: %v", sweep, err)
		} else if got := strings.Join(lastWords(t, l.Spec), " "); got != want {
			t.Errorf("%s gives %s, want %s", sweep, got, want)
		}
	}
}

// TestRangeKeepsIdentities: only the points whose text a fraction changes are new, with every sampler.
func TestRangeKeepsIdentities(t *testing.T) {
	t.Parallel()
	for _, sampler := range []string{"sampler: grid", "sampler: sobol, points: 8", "sampler: lhs, points: 8"} {
		var points [2][]sharding.Point
		for i, ends := range []string{"0, 1", "0.0, 1.0"} {
			l, err := loadText(t, "run: echo {x} {y}\nsweep: {"+sampler+", params: {x: {float: ["+ends+"], steps: 5}, y: {int: [1, 99]}}}\n", Options{})
			if err != nil {
				t.Fatal(err)
			}
			points[i] = sweepPoints(t, l.Spec)
		}
		for i, before := range points[0] {
			was, _ := before.Get("x")
			is, _ := points[1][i].Get("x")
			if same := sharding.ParamsIdentity(before) == sharding.ParamsIdentity(points[1][i]); was.Float() != is.Float() || same != (was.String() == is.String()) {
				t.Errorf("%s: %s became %s; the same identity: %t", sampler, before, points[1][i], same)
			}
		}
	}
}

func TestNamesWithDots(t *testing.T) {
	t.Parallel()
	const command = "command: [echo, '{model.depth:02d}/{batch-size}']\n"
	for name, tt := range map[string]struct {
		sweep string
		set   []string
	}{
		"params":  {sweep: "params: {model.depth: [2, 4], batch-size: 8}, exclude: model.depth == 2"},
		"points":  {sweep: "sampler: list, points: [{model.depth: 4, batch-size: 8}]"},
		"sampled": {sweep: "sampler: random, points: 5, params: {model.depth: 4, batch-size: 8}"},
		"when":    {sweep: "params: {model.depth: 4, batch-size: {values: 8, when: model.depth > 2}}"},
		"set":     {"params: {model.depth: {int: [1, 2]}}", []string{"sweep.params.model.depth.int=[4, 4]", "sweep.params.batch-size=8"}},
		"set new": {"params: {}", []string{"sweep.params.model.depth=4", "sweep.params.batch-size.values=[8]"}},
	} {
		l, err := loadText(t, command+"sweep: {"+tt.sweep+"}\n", Options{Set: tt.set})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := append(lastWords(t, l.Spec), string(sweepPoints(t, l.Spec)[0].AppendWritten(nil)))
		if diff := cmp.Diff([]string{"04/8", `{"model.depth":4,"batch-size":8}`}, got); diff != "" {
			t.Errorf("%s (-want +got)\n%s", name, diff)
		}
	}
}

func TestLongLists(t *testing.T) {
	t.Parallel()
	for _, item := range []string{"patient%d", "%d", "&a p%d", "[%d]", "k: v%d"} {
		var job strings.Builder
		job.WriteString("command: [echo, '{x}']\nsweep:\n  params:\n    x:\n")
		for i := range 10_000 {
			fmt.Fprintf(&job, "    - "+item+"\n", i)
		}
		if l, err := loadText(t, job.String(), Options{}); err != nil || l.Size != 10_000 {
			t.Errorf("%s: %.300v", item, err)
		}
	}
}

// TestSlipsAreNamed has the first error or warning of jobs that would otherwise run, or fail, unexplained.
func TestSlipsAreNamed(t *testing.T) {
	t.Parallel()
	const sweep = "run: echo {opt} {m}\nsweep:\n  params:\n    opt: [sgd, adam]\n"
	for job, want := range map[string]string{
		sweep + "    m: {values: 1, when: opt == 'SGD'}":                               `job.yaml:5:33: sweep.params.m.when: "SGD" is not among the values of opt (did you mean "sgd"?)`,
		sweep + "    m: 1\n  exclude: opt in ['adam', 'adamw']":                        `"adamw" is not among the values of opt`,
		sweep + "    m: {values: 1, when: opt > 'z'}":                                  "holds for no point, so no task gets m",
		sweep + "    m: {values: 1, when: opt != 'adam'}":                              "",
		"run: echo {model.dept}\nsweep: {params: {model.depth: 1}}":                    "did you mean {model.depth}?",
		"run: echo {a.b}\nsweep: {params: {a.b: [1, 1]}}":                              "job.yaml:2:27: sweep.params.a.b[1]: is the same value",
		"run: echo\nenv:\n  OWNER:\u00a0nobody\n  MODE: fast":                          "job.yaml:3:9: this is a no-break space (U+00A0)",
		"run: echo\nenv:\n\u00a0\u00a0MODE: fast":                                      "job.yaml:3:1: this is a no-break space",
		"command: [echo, --fast\u200b]":                                                "this is a zero-width space",
		"command: [echo, 'a\u00a0b', \u0645\u06cc\u200c\u0631\u0648\u062f] # a\u00a0b": "",
		"run: echo\nresources: {memory: '2,5GB'}":                                      "hint: write 2.5GB",
		"run: echo\nresources: {memory: '1,024MB'}":                                    "hint: write 1024MB or 1.024MB",
		"run: echo\nresources: {cpu: '0,5'}":                                           "hint: write 0.5",
		"run: echo\nresources: {memory: 2,5GB}":                                        "hint: write 2.5GB",
		"run: echo\ntimeout: 1,5h":                                                     "hint: write 1.5h",
		"run: echo\nmap: {over: data\\c.csv}":                                          "write data/c.csv",
		"run: echo\nmap: {over: data\\*.csv}":                                          "write data/*.csv",
		"run: echo\nsweep: {sampler: file, file: data\\c.csv}":                         "did you mean data/c.csv?",
	} {
		if got := firstDiagnostic(loadText(t, job+"\n", Options{})); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s\ngot: %s\nwant: %s", job, got, want)
		}
	}
}

// firstDiagnostic returns the errors of a job, or else its first warning.
func firstDiagnostic(l *Loaded, err error) string {
	if err != nil {
		return err.Error()
	}
	if len(l.Warnings) == 0 {
		return ""
	}
	return asDiagnostic(l.Warnings[0]).Format(false)
}

func TestDependsOnTakesNames(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"prepare", "[prepare]", "{job: prepare}", "[{job: prepare}]"} {
		f, err := Parse("job.yaml", []byte("run: echo\ndependsOn: "+value))
		if err != nil {
			t.Fatal(err)
		}
		if got := f.Spec.GetDependsOn(); len(got) != 1 || got[0].GetJobId() != "prepare" || got[0].GetType() != volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE {
			t.Errorf("%s: %v", value, got)
		}
	}
}
