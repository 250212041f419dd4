// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/dataset"
	"github.com/volley-batch/volley/internal/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mapOfLines returns a job with one shard of the lines, and gives its blobs to the coordinator.
func (x *site) mapOfLines(run string, lines ...string) *volleyv1.JobSpec {
	x.t.Helper()
	dir := x.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "d.txt"), []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		x.t.Fatal(err)
	}
	m := &volleyv1.Map{Over: "d.txt", Shard: &volleyv1.Shard{By: &volleyv1.Shard_Rows{Rows: 100}}}
	built, err := dataset.Build(x.t.Context(), dir, m, dataset.BuildOptions{})
	if err != nil {
		x.t.Fatal(err)
	}
	defer built.Close()
	x.c.mu.Lock()
	defer x.c.mu.Unlock()
	for _, blob := range built.Blobs() {
		if x.c.blobs[string(blob.Digest)], err = io.ReadAll(blob.Content); err != nil {
			x.t.Fatal(err)
		}
	}
	return &volleyv1.JobSpec{Run: run, SubmitDir: dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}
}

// collectRows waits for the end of a task, and returns the rows and errors of its records.
func (x *site) collectRows(lease uint64) map[uint64]string {
	x.t.Helper()
	texts := map[uint64]string{}
	for x.led.finished(lease) == 0 {
		report := x.s.await("rows", func(m *volleyv1.ConnectRequest) bool { return m.GetReport() != nil }).GetReport()
		x.led.add(report)
		for _, l := range report.GetLeases() {
			for _, r := range l.GetRecords() {
				for rest := r.GetRows(); len(rest) > 0; {
					e, more, err := rows.Cut(rest)
					if err != nil {
						x.t.Fatal(err)
					}
					texts[e.Record], rest = string(e.Text), more
				}
			}
		}
	}
	return texts
}

// TestSearchOfAdoptedTask replaces the agent in the third process of a task, which then fails without one.
func TestSearchOfAdoptedTask(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 1)
	lease := x.grant(x.mapOfLines(`for r in $(cat "$VOLLEY_RECORDS"); do
  echo $r
  case $r in
  bad*) echo "cannot read $r" >&2; exit 3;;
  socket) echo "$VOLLEY_SOCKET" > `+x.dir+`/path; echo waits > `+x.dir+`/state
    until [ -e `+x.dir+`/go ]; do sleep 0.01; done;;
  *) echo '{"line": "'$r'"}' >> "$VOLLEY_RESULTS";;
  esac
done`, "a", "bad1", "b", "socket", "c", "bad2", "d"), 1, 1)
	awaitLines(t, filepath.Join(x.dir, "state"), "waits")
	x.replace(1)
	path, err := os.ReadFile(filepath.Join(x.dir, "path"))
	if err != nil {
		t.Fatal(err)
	}
	say(t, strings.TrimSpace(string(path)), `{"row": {"line": "socket"}}`)
	poll(t, "the row in the write-ahead file", func() bool {
		logs, _ := filepath.Glob(filepath.Join(x.dir, "records", "*"))
		b, _ := os.ReadFile(logs[0])
		return strings.Contains(string(b), `"socket"`)
	})
	if !x.r.agent.Detach() || x.r.wait() != nil {
		t.Fatal("cannot detach")
	}
	touchFile(t, filepath.Join(x.dir, "go"))
	poll(t, "the end of the process", func() bool {
		logs, _ := filepath.Glob(filepath.Join(x.dir, "output", "*.err"))
		b, _ := os.ReadFile(logs[0])
		return strings.Contains(string(b), "bad2")
	})
	x.start(1)
	x.led.seq = 0

	want := map[uint64]string{
		0: `{"line": "a"}`, 1: "exit code 3: cannot read bad1", 2: `{"line": "b"}`, 3: `{"line": "socket"}`,
		4: `{"line": "c"}`, 5: "exit code 3: cannot read bad2", 6: `{"line": "d"}`,
	}
	if diff := cmp.Diff(want, x.collectRows(lease)); diff != "" {
		t.Error(diff)
	}
	const reason = "2 of 7 records failed: d.txt:2 (exit code 3: cannot read bad1), d.txt:6 (exit code 3: cannot read bad2)"
	if r := x.led.results[lease][0]; r.outcome != volleyv1.Outcome_OUTCOME_FAILED || r.exit != 3 || r.reason != reason {
		t.Errorf("%+v", r)
	}
	if out, _ := x.log(&volleyv1.LogRequest{}); strings.Join(strings.Fields(out), " ") != "a bad1 bad1 b socket c bad2 bad2 d" {
		t.Errorf("output %q", out)
	}
}
