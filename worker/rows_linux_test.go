// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mapOfLines returns a job with one shard of the lines, and gives its blobs to the coordinator.
func (x *site) mapOfLines(run string, lines ...string) *volleyv1.JobSpec {
	x.t.Helper()
	return x.mapInShards(100, run, lines...)
}

func (x *site) mapInShards(size uint64, run string, lines ...string) *volleyv1.JobSpec {
	x.t.Helper()
	dir := x.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "d.txt"), []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		x.t.Fatal(err)
	}
	m := &volleyv1.Map{Over: "d.txt", Shard: &volleyv1.Shard{By: &volleyv1.Shard_Rows{Rows: size}}}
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

func TestRecordThatRunsOutOfMemory(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	spec := x.mapOfLines(`for r in $(cat "$VOLLEY_RECORDS"); do
  [ $r != large ] || dd if=/dev/zero of=/dev/null count=1 bs=256M || exit
  echo '{"line": "'$r'"}' >> "$VOLLEY_RESULTS"
done`, "a", "large", "b")
	spec.Resources = &volleyv1.Resources{MemoryBytes: 32 << 20}
	lease := x.grant(spec, 1, 1)
	got := x.collectRows(lease)
	r := x.led.results[lease][0]
	why := "out of memory"
	if r.outcome == volleyv1.Outcome_OUTCOME_FAILED { // without cgroups the allocation fails
		why = "exit code 1: dd: "
	} else if r.outcome != volleyv1.Outcome_OUTCOME_OUT_OF_MEMORY {
		t.Errorf("outcome %v", r.outcome)
	}
	if got[0] != `{"line": "a"}` || !strings.HasPrefix(got[1], why) || got[2] != `{"line": "b"}` ||
		!strings.Contains(r.reason, "1 of 3 records failed: d.txt:2 ("+why) {
		t.Errorf("records %v, reason %q; want the error %q", got, r.reason, why)
	}
}

func TestLogLinesOfAWarmProgram(t *testing.T) {
	t.Parallel()
	const log, row = `echo '{"level":30}'; `, `echo '{"v":1}'; `
	for name, tc := range map[string]struct {
		records  int
		run      string // each `read` takes a record, or waits for the end of the input
		rows     int
		succeeds bool
		reason   string // a part; empty: there is none
	}{
		"the only row":           {1, "read r; " + row + "read r; true", 1, true, ""},
		"before the only row":    {1, "read r; " + log + "read r; " + row, 0, false, "more than one line for a record"},
		"no clean exit":          {1, "read r; " + row + "read r; exit 1", 0, false, "did not exit with 0"},
		"a log line and a crash": {3, "read r; " + row + "read r; " + row + "read r; " + log + "exit 3", 2, false, "did not exit with 0"},
		"a crash while in doubt": {4, "read r; " + row + "read r; " + row + "read r; " + log + "read r; exit 3", 2, false, "ended before its rows could be checked"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newSite(t, 1)
			spec := x.mapOfLines(tc.run, []string{"a", "b", "c", "d"}[:tc.records]...)
			m := spec.GetSpace().GetMap()
			m.Serve, m.ServeLines = true, true
			lease := x.grant(spec, 1, 1)
			got := x.collectRows(lease)
			r := x.led.results[lease][0]
			if len(got) != tc.rows || (r.outcome == 0) != tc.succeeds || !strings.Contains(r.reason, tc.reason) ||
				tc.reason == "" && strings.Contains(r.reason, "log") {
				t.Errorf("rows %v, result %+v", got, r)
			}
		})
	}
}

// TestUsageOfAWarmProgram has a program that stays, and whose child works until the kernel has counted some of it.
func TestUsageOfAWarmProgram(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	spec := x.mapOfLines(`sh -c 'until [ "$(cut -d" " -f16,17 /proc/$$/stat | tr " " "\n" | sort -n | tail -1)" -ge 3 ]; do :; done'
while read -r r; do echo "$r"; done`, "a", "b")
	m := spec.GetSpace().GetMap()
	m.Serve, m.ServeLines = true, true
	x.grant(spec, 1, 1)
	x.s.await("the result", func(m *volleyv1.ConnectRequest) bool {
		for _, l := range m.GetReport().GetLeases() {
			if len(l.GetFinished()) > 0 {
				if at(l.GetCpuMs(), 0) < 30 || at(l.GetPeakKib(), 0) < 100 {
					t.Errorf("the report is %v", l)
				}
				return true
			}
		}
		return false
	})
}
