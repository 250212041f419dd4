// SPDX-License-Identifier: Apache-2.0

package binding

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var steps = []string{"a", "pre-load_2"}

func parseSpec(t *testing.T, text string) *volleyv1.JobSpec {
	t.Helper()
	spec := &volleyv1.JobSpec{}
	if err := prototext.Unmarshal([]byte(text), spec); err != nil {
		t.Fatal(err)
	}
	return spec
}

// valuesWith returns values in which {a.x} is the text.
func valuesWith(text string) map[string]*volleyv1.Value {
	values := DayValues("2027-01-03")
	values["a.x"] = &volleyv1.Value{Kind: &volleyv1.Value_StringValue{StringValue: text}}
	values["pre-load_2.val.rate"] = &volleyv1.Value{Kind: &volleyv1.Value_DoubleValue{DoubleValue: 0.01234}}
	return values
}

func TestBind(t *testing.T) {
	t.Parallel()
	const ownDay, dayColumn = ` space {sweep {params {name: "day"}}}`, ` data {columns: "day"}`
	for name, tt := range map[string]struct{ stored, want string }{
		"formats": {
			`command: ["{day:%Y%m%d}x", "{day:%G-W%V-%u %-d %b}", "{pre-load_2.val.rate:.3f}"]`,
			`command: ["20270103x", "2026-W53-7 3 Jan", "0.012"]`,
		},
		"escapes": {
			`command: ["{{day}} ${day} {{a.x}} ${a.x} {{day:%Y}} {{{day}}}"]`,
			`command: ["{{day}} ${day} {a.x} ${a.x} {day:%Y} {2027-01-03}"]`,
		},
		"other braces": {
			`run: "echo {args.x} {{args.x}} {day:.d} {day:.n%7} {late_0} {index} {a.x}"`,
			`run: "echo {args.x} {{args.x}} {day:.d} {day:.n%7} {late_0} {index} 'b c'"`,
		},
		"Python":     {`run: "#!/usr/bin/python3\nprint(f'{day}')"`, `run: "#!/usr/bin/python3\nprint(f'{day}')"`},
		"AWS":        {`command: "{day}" aws {}`, `command: "{day}" aws {}`},
		"node group": {`multi_node {groups {run: "{a.x}" env {value: "{a.x}"}}}`, `multi_node {groups {run: "'b c'" env {value: "b c"}}}`},
		"paths": {
			`outputs {files: "{a.x}" to: "../{day}/{index}"} results {to: "/r/{day:%Y/%m}"} job_inputs {sources {files: "{day}.csv"}}`,
			`outputs {files: "b c" to: "../2027-01-03/{index}"} results {to: "/r/2027/01"} job_inputs {sources {files: "2027-01-03.csv"}}`,
		},
		"own parameter": {`run: "{day}"` + ownDay, `run: "{day}"` + ownDay},
		"own column":    {`run: "{day}" space {map {over: "{day}"` + dayColumn + `}}`, `run: "{day}" space {map {over_has_day: true over: "2027-01-03"` + dayColumn + `}}`},
		"parameters": {
			`space {sweep {params {choices {values {string_value: "{pre-load_2.val.rate}"} values {string_value: "x{day}"}}}}}`,
			`space {sweep {params {choices {values {double_value: 0.01234} values {string_value: "x2027-01-03"}}}}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stored := parseSpec(t, tt.stored)
			got, err := Bind(stored, valuesWith("b c"), steps...)
			if diff := cmp.Diff(parseSpec(t, tt.want+` env {name: "VOLLEY_DAY" value: "2027-01-03"}`), got, protocmp.Transform()); diff != "" {
				t.Errorf("%v (-want +got):\n%s", err, diff)
			}
			if !proto.Equal(stored, parseSpec(t, tt.stored)) {
				t.Error("the stored spec has changed")
			}
		})
	}
}

func TestBindRefuses(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ stored, value, want string }{
		{`run: "{a.y}"`, "", "run: {a.y} has no value"},
		{`command: "{a.x:.2f}"`, "many", "command[0]: {a.x}: \"many\" cannot have the format"},
		{`run: "{a.x:words}"`, "", "cannot have the format"},
		{`run: "{day:%H}"`, "", "cannot have %H"},
		{`run: "echo $(({a.x}))"`, "y[0]", "the value of a.x"},
		{`run: "{a.x}"`, "\x00", "NUL"},
		{`run: "{a.x}"`, strings.Repeat("x", maxValueBytes+1), "hand it on in a file"},
		{`space {map {over: "in/{a.x}"}}`, "*", "pattern"},
		{`space {map {over: "in/{a.x}"}}`, "{b,c}", "pattern"},
		{`space {map {over: "{a.x}/*"}}`, "", "cannot be part of a path"},
		{`results {to: "/r/{a.x}"}`, "../other", "would lead out"},
		{`outputs {to: "o/{a.x}{a.x}"}`, ".", "would lead out"},
		{`outputs {to: "{a.x}"}`, "/other", "would lead out"},
	} {
		if _, err := Bind(parseSpec(t, tt.stored), valuesWith(tt.value), steps...); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s with %.20q: %v; want %s", tt.stored, tt.value, err, tt.want)
		}
	}
}

func TestValuesStayTextInAShell(t *testing.T) {
	t.Parallel()
	stored := &volleyv1.JobSpec{Run: "printf '%s\\n' {a.x} \"{a.x}\" '{a.x}'; cat <<END\n{a.x}\nEND\n"}
	for _, value := range []string{"", `'; echo no; "`, "$(echo no) `echo no` $HOME \\", "*", "x\nEND\necho no", "{index} {{job}} {day} {a.x} {late_0} {index!:03d} Ref::a"} {
		spec, err := Bind(stored, valuesWith(value), steps...)
		if err != nil {
			t.Fatal(err)
		}
		script, err := sharding.Expand(spec.GetRun(), func(string) (string, bool) { return "", false })
		if err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", script).Output(); string(out) != strings.Repeat(value+"\n", 4) {
			t.Errorf("%q comes out as %q (%v)", value, out, err)
		}
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	spec := parseSpec(t, `run: "{a.x:05d} {a.x} {{a.y}} {b.x}" space {map {over: "{day:%Y}"}}`)
	if diff := cmp.Diff([]string{"a.x", "day"}, Names(spec, steps...)); diff != "" {
		t.Error(diff)
	}
}

func TestWarningOfWholeList(t *testing.T) {
	t.Parallel()
	values := valuesWith("[1,2]")
	values["a.x"].Json = true
	got, err := Bind(parseSpec(t, `space {sweep {params {name: "p" choices {values {string_value: "{a.x}"}}}}}`), values, steps...)
	if err != nil {
		t.Fatal(err)
	}
	findingtest.WantKind(t, finding.ListNotExpanded, got.GetFindings()...)
	want := []string{`sweep.params.p: one task gets the whole list; for a task for each item, write {each: "{a.x}"}`}
	if diff := cmp.Diff(want, got.GetWarnings()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
