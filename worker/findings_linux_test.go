// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The reasons in this file are those of 0.5.0, which retry rules match.

func wantRemark(t *testing.T, r rowResult, kind *finding.Kind, reason string) *volleyv1.Finding {
	t.Helper()
	if r.reason != reason {
		t.Errorf("the reason is %q, want %q", r.reason, reason)
	}
	return findingtest.WantKind(t, kind, r.findings...)
}

func TestFindingsOfASupervisedTask(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 1)
	for i, tc := range []struct {
		run    string
		kind   *finding.Kind
		reason string
	}{
		{`echo 1 > results.json`, finding.ResultsNotRead, `results.json: not a JSON object but a single value: give it a name, as in {"loss": 0.25}`},
		{`echo '{"y": []}' > results.json`, finding.MetricNotNumber, `metric "y" is a list, not a number`},
	} {
		spec := &volleyv1.JobSpec{Run: tc.run, Metric: &volleyv1.Metric{Name: "y"}}
		wantRemark(t, x.runAs(uint64(i+1), spec, 1)[0], tc.kind, tc.reason)
	}
}

func TestFindingsOfRows(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	for i, tc := range []struct {
		rows   string
		kind   *finding.Kind
		reason string
	}{
		{`{"line": "a"}\n{"line": "b"}\n{"line": "b"}`, finding.RowLeftOut, "results.jsonl: several rows for one record; only one can be kept, so put several values into a list"},
		{`{"v": 1}`, finding.RowsNotMatched, `results.jsonl: 1 row for 2 records, so those that do not name their record are left out: give each a key of its record, or "record": N`},
	} {
		spec := x.mapOfLines(`printf '`+tc.rows+`\n' > "$VOLLEY_RESULTS" # {records}`, "a", "b")
		wantRemark(t, x.runAs(uint64(i+1), spec, 1)[0], tc.kind, tc.reason)
	}
}

func TestFindingsOfBadRecords(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	for i, tc := range []struct {
		onError volleyv1.OnError
		kind    *finding.Kind
		verb    string
	}{
		{volleyv1.OnError_ON_ERROR_SKIP, finding.RecordsSkipped, "skipped"},
		{volleyv1.OnError_ON_ERROR_UNSPECIFIED, finding.RecordsFailed, "failed"},
	} {
		spec := x.mapOfLines(`for r in $(cat "$VOLLEY_RECORDS"); do
  [ $r != bad ] || { echo 'odd); text' >&2; exit 3; }
  echo '{"line": "'$r'"}' >> "$VOLLEY_RESULTS"
done`, "a", "bad")
		spec.GetSpace().GetMap().OnError = tc.onError
		const cause = "exit code 3: odd); text"
		f := wantRemark(t, x.runAs(uint64(i+1), spec, 1)[0], tc.kind, "1 of 2 records "+tc.verb+": d.txt:2 ("+cause+")")
		if f.GetSubject() != "d.txt:2" || finding.Value(f, "count") != "1" || finding.Value(f, "error") != cause {
			t.Errorf("got %v", f)
		}
	}
}
