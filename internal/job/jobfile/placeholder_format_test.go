// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strconv"
	"strings"
	"testing"
)

func TestFormatsInBraces(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ text, want, warning string }{ // want is empty if the text stays
		{text: "part-{index:03d}.{x:.2f}", want: "part-{index!:03d}.{x!:.2f}"},
		{text: "{index:03} {job:>8}", want: "{index!:03} {job!:>8}"},
		{text: "{{index:03d}} {{{index:03d}}}", want: "{index:03d} {{{index!:03d}}}"},
		{text: `${index:03} {x:.x} {x: 1, y: 2} {a:1} {loss:s} f"{loss:.3f}" {{loss:.3f}}`},
		{text: "{size:10}", warning: "{size:>10}"},
		{text: "{size: n}", warning: "reads like JSON"},
		{text: `print(f"{size:.1f} MB")`, warning: "Python's own"},
		{text: `"{size:.1f}".format(size=1)`, warning: "Python's own"},
		{text: "{index:%03d}", warning: "a format as in Python"},
		{text: "{index+1}", warning: "a format as in Python"},
		{text: "{indx:03d}", warning: "no placeholder {indx}"},
	} {
		want := tt.want
		if want == "" {
			want = tt.text
		}
		for _, space := range []string{"sweep: {params: {x: {repeat: 2}}}", "sweep: {sampler: file, file: d.jsonl}", "map: {over: d.jsonl}"} {
			l, err := loadText(t, "command: [echo, "+strconv.Quote(tt.text)+"]\nenv: {A: "+strconv.Quote(tt.text)+"}\n"+space, Options{Register: true})
			if err != nil {
				t.Errorf("%s, %s: %v", tt.text, space, err)
				continue
			}
			for _, got := range []string{l.Spec.GetCommand()[1], l.Spec.GetEnv()[0].GetValue(), l.Definition.GetSpec().GetCommand()[1]} {
				if got != want || l.Spec.GetHasFormats() != (tt.want != "") {
					t.Errorf("%s, %s: %s, want %s; has formats: %t", tt.text, space, got, want, l.Spec.GetHasFormats())
				}
			}
			if got := firstDiagnostic(l, nil); !strings.Contains(got, tt.warning) || tt.warning == "" && strings.Contains(got, "plain text") {
				t.Errorf("%s, %s: warning %s, want %q", tt.text, space, got, tt.warning)
			}
		}
	}
}

func TestFormatsElsewhere(t *testing.T) {
	t.Parallel()
	l, err := loadText(t, "run: echo {unit price:.2f}\nmap: {over: d.jsonl}\n", Options{})
	if err != nil || l.Spec.GetRun() != "echo {unit_price!:.2f}" || len(l.Warnings) > 0 {
		t.Errorf("a column: %s", firstDiagnostic(l, err))
	}
	l, err = loadText(t, "run: echo\nmultiNode: {nodes: 2, groups: [{nodes: '1', run: 'echo {index:02d}'}]}\n", Options{})
	if err != nil || l.Spec.GetMultiNode().GetGroups()[0].GetRun() != "echo {index!:02d}" || !l.Spec.GetHasFormats() {
		t.Errorf("a node group: %s", firstDiagnostic(l, err))
	}
	l, err = LoadCommand(t.Context(), []string{"echo", "{index:03d} {{index:03d}}"}, false, Options{})
	if err != nil || l.Spec.GetCommand()[1] != "{index:03d} {{index:03d}}" {
		t.Errorf("braces in a single command are text: %s", firstDiagnostic(l, err))
	}
	const refusal = `job.yaml:1:11: "0.5" cannot have the format 03d: it is not an integer`
	if got := firstDiagnostic(loadText(t, "run: echo {x:03d}\nsweep: {params: {x: [1, 0.5]}}\n", Options{})); !strings.Contains(got, refusal) {
		t.Errorf("got %s, want %s", got, refusal)
	}
}
