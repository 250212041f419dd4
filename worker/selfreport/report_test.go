// SPDX-License-Identifier: Apache-2.0

package selfreport

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/results"
)

func TestMergeResults(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		lines  []string
		file   string
		want   string
		metric float64
		has    bool
		reason string
		loss   string
	}{
		{file: `{"loss": 1e-3}`, want: `{"loss":1e-3}`, metric: 1e-3, has: true},
		{lines: []string{`{"metrics": {"loss": 3, "acc": 1}}`, `{"metrics": {"loss": 2}}`}, want: `{"metrics":{"loss":2,"acc":1}}`, metric: 2, has: true},
		{lines: []string{`{"result": {"loss": 3}}`}, file: `{"loss": 4}`, want: `{"loss":4}`, metric: 4, has: true},
		{file: `{"loss": null}`, want: `{"loss":null}`, reason: `metric "loss" is null`},
		{file: `{"loss": 1e999}`, want: `{"loss":null}`},
		{file: `{"eval": {"loss": 2}, "loss": "0.5", "norm": NaN}`, want: `{"eval":{"loss":2},"loss":"0.5","norm":null}`, metric: 0.5, has: true},
		{lines: []string{`{"metrics": {"loss": 3, "norm": NaN}}`}, file: `{"a": 1}`, want: `{"metrics":{"loss":3,"norm":null},"a":1}`, metric: 3, has: true},
		{lines: []string{`{"metrics": {"loss": 3}}`}, file: `[1]`, want: `{"metrics":{"loss":3}}`, metric: 3, has: true},
		{lines: []string{`{"metrics": {"loss": 3}}`}, file: `{"loss": NaN}`, want: `{"metrics":{"loss":3},"loss":null}`},
		{lines: []string{`{"metrics": {"loss": }}`, `{"metrics": {"loss": 3}}`}, want: `{"metrics":{"loss":3}}`, metric: 3, has: true},
		{lines: []string{`{"metrics": {"loss": 3}}`, `{"metrics": {"loss": }}`}, want: `{"metrics":{"loss":3}}`, metric: 3, has: true, loss: "VOLLEY_SOCKET: invalid JSON"},
		{file: `[1]`, loss: "not a JSON object"},
		{file: ``, loss: "results.json: invalid JSON: unexpected end: it is empty"},
		{file: `{"loss": 3} {"loss": 2`, want: `{"loss":3}`, metric: 3, has: true, loss: "results.json: invalid JSON: line 1, column 23: unexpected end"},
		{file: `{"a": 1} {"b": 2}`, want: `{"a":1,"b":2}`},
		{file: `{"a": 1, "a": 2}`, want: `{"a":2}`},
		{file: `{}`, want: ""},
	} {
		var m Report
		m.History.Main = "loss"
		for _, l := range tc.lines {
			_ = m.MergeLine([]byte(l))
		}
		if tc.file != "" || len(tc.lines) == 0 {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, FileName), []byte(tc.file), 0o600); err != nil {
				t.Fatal(err)
			}
			m.MergeFile(dir, Stamp{})
		}
		r := m.Finish("loss")
		if (r.Loss == nil) != (tc.loss == "") || !strings.Contains(r.Loss.GetText(), tc.loss) {
			t.Errorf("%v %s: the loss is %q, want %q", tc.lines, tc.file, r.Loss.GetText(), tc.loss)
		}
		if string(r.Output) != tc.want || r.Metric != tc.metric || r.HasMetric != tc.has || !strings.Contains(r.Remarks, tc.reason) || tc.reason == "" && r.Remarks != "" {
			t.Errorf("%v %s: output %s metric %v %v reason %q", tc.lines, tc.file, r.Output, r.Metric, r.HasMetric, r.Remarks)
		}
	}
}

// TestLargeResults: what is too much costs the large values, wherever it comes from.
func TestLargeResults(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := `{"points": [` + strings.Repeat("0.5, ", 2_000_000) + `1], "loss": 0.25}`
	if err := os.WriteFile(filepath.Join(dir, FileName), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	var m Report
	if m.MergeFile(dir, Stamp{}) {
		t.Error("said to be whole")
	}
	for i := range 40 {
		if err := m.MergeLine(fmt.Appendf(nil, `{"result": {"k%d": "%s"}}`, i, strings.Repeat("x", 30<<10))); err != nil {
			t.Fatal(err)
		}
	}
	r := m.Finish("loss")
	if len(r.Output) > MaxOutput || !strings.Contains(string(r.Output), `"loss":0.25`) || !m.IsTruncated() {
		t.Errorf("the output has %d bytes", len(r.Output))
	}
	if r.Metric != 0.25 || r.Loss != nil {
		t.Errorf("metric %v, loss %v", r.Metric, r.Loss)
	}
}

func TestLossCountsIfTheResultDependsOnIt(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		role                                      FileRole
		isAddressed, wantsMetric, hasMetric, want bool
	}{
		{role: MayHaveMetric},
		{role: MayHaveMetric, wantsMetric: true, want: true},
		{role: MayHaveMetric, wantsMetric: true, hasMetric: true},
		{role: MayHaveMetric, isAddressed: true, want: true},
		{role: MayHaveMetric, isAddressed: true, wantsMetric: true, hasMetric: true},
		{role: IsRow, wantsMetric: true, hasMetric: true, want: true},
		{role: IsBesideRows, wantsMetric: true},
	} {
		var l losses
		l.add(FileName, "it is too large", tt.isAddressed)
		if got := l.findDeciding(tt.role, tt.wantsMetric, tt.hasMetric); (got != nil) != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func FuzzMergeLine(f *testing.F) {
	f.Add([]byte(`{"metrics": {"a": 1}}`), []byte(`{"result": {"metrics": 3}}`))
	f.Add([]byte(`{"metrics": {"a": NaN}}`), []byte("{\"\\ud800\": [1, {}]}"))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		var m Report
		for _, line := range [][]byte{a, b} {
			// Refused or taken; what was taken is a JSON object either way.
			_ = m.MergeLine(line)
			if o, _, err := results.Parse(line); err == nil {
				m.merge(o)
			}
		}
		r := m.Finish("a")
		if len(r.Output) == 0 {
			return
		}
		var object map[string]json.RawMessage
		if err := json.Unmarshal(r.Output, &object); err != nil {
			t.Fatalf("output %q: %v", r.Output, err)
		}
	})
}

func TestMergeSubfolderFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for folder, text := range map[string]string{"a": `{"loss":1}`, "b": `{"loss":2}`, "boxes": `[{"x":1},{"x":2}]`, "text": `no JSON`} {
		if err := errors.Join(os.Mkdir(filepath.Join(dir, folder), 0o700), os.WriteFile(filepath.Join(dir, folder, FileName), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		folders        string
		wanted         bool
		output, remark string
	}{
		{folders: "a", output: `{"loss":1}`},
		{folders: "a", wanted: true, output: `{"loss":1}`},
		{folders: "b a", wanted: true, remark: "a/results.json: neither it nor b/results.json"},
		{folders: "text", wanted: true, remark: "text/results.json: "},
		{folders: "b a"},
		{folders: "boxes"},
		{folders: "text"},
	} {
		var paths []string
		for folder := range strings.FieldsSeq(c.folders) {
			paths = append(paths, filepath.Join(folder, FileName))
		}
		var m Report
		m.MergeSubfolderFiles(dir, paths, c.wanted)
		got := m.Finish("loss")
		if loss := got.Loss.GetText(); string(got.Output) != c.output || !strings.HasPrefix(loss, c.remark) || (loss == "") != (c.remark == "") {
			t.Errorf("%+v: got %s, %q", c, got.Output, loss)
		}
	}
}

func TestInterimLeavesTheReportWhole(t *testing.T) {
	t.Parallel()
	var m Report
	if got := m.Interim("loss"); got.Output != nil || got.HasMetric {
		t.Errorf("before any line: %+v", got)
	}
	long := strings.Repeat("x", 2*maxInterim)
	for _, line := range []string{`{"metrics":{"loss":0.9}}`, `{"metrics":{"loss":0.25},"result":{"text":"` + long + `"}}`} {
		if err := m.MergeLine([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	if got := m.Interim("loss"); string(got.Output) != `{"metrics":{"loss":0.25},"text":null}` || got.Metric != 0.25 {
		t.Errorf("interim: %s, metric %v", got.Output, got.Metric)
	}
	if got := m.Finish("loss"); !strings.Contains(string(got.Output), long) || got.Remarks != "" {
		t.Errorf("finished: %d bytes, remarks %q", len(got.Output), got.Remarks)
	}
}
