// SPDX-License-Identifier: Apache-2.0

package records

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// firstRecord is the number in the data set of the record at offset 0.
const firstRecord = 100

// table is a Source of JSON objects.
type table []string

func (t table) AppendJSON(dst []byte, record uint64) ([]byte, error) {
	return append(dst, t[record-firstRecord]...), nil
}

func numbered(n int) table {
	t := make(table, n)
	for i := range t {
		t[i] = fmt.Sprintf(`{"id":"%d"}`, i)
	}
	return t
}

// ledger keeps reports as the coordinator does.
type ledger struct {
	mu           sync.Mutex
	done, failed sharding.Set
	text         map[uint64]string
	largest      int // bytes of rows in one report
}

func (l *ledger) report(r *volleyv1.RecordReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.done.AddPacked(r.GetDone()) != nil || l.failed.AddPacked(r.GetFailed()) != nil {
		panic("bad runs")
	}
	if l.text == nil {
		l.text = make(map[uint64]string)
	}
	l.largest = max(l.largest, len(r.GetRows()))
	for rest := r.GetRows(); len(rest) > 0; {
		e, more, err := rows.Cut(rest)
		if err != nil {
			panic(err)
		}
		l.text[e.Record-firstRecord], rest = string(e.Text), more
	}
}

// show has a word for each of n records: its row, "ok" without one, "!" and its error, or "-".
func (l *ledger) show(n int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	words := make([]string, n)
	for i := range uint64(n) {
		switch text := l.text[i]; {
		case l.done.Contains(i) && text == "":
			words[i] = "ok"
		case l.done.Contains(i):
			words[i] = text
		case l.failed.Contains(i):
			words[i] = "!" + text
		default:
			words[i] = "-"
		}
	}
	return strings.Join(words, " ")
}

// fixture is a task with a directory.
type fixture struct {
	t *testing.T
	ledger
	table     table
	tracker   *Tracker
	log, file string
}

func newFixture(t *testing.T, records table, task Task) *fixture {
	t.Helper()
	dir := t.TempDir()
	f := &fixture{t: t, table: records, log: filepath.Join(dir, "log"), file: filepath.Join(dir, FileName)}
	task.Records = []sharding.Run{{First: firstRecord, Count: uint64(len(records))}}
	f.tracker = NewTracker(task, f.log, f.report)
	t.Cleanup(func() { f.tracker.Close() })
	return f
}

// start starts a process, by default for all records.
func (f *fixture) start(p Process) *Collector {
	if p.Path = f.file; p.Offsets == nil {
		p.Offsets = []sharding.Run{{Count: f.tracker.Len()}}
	}
	return NewCollector(f.tracker, p, f.table)
}

func (f *fixture) write(text string) {
	f.t.Helper()
	if err := os.WriteFile(f.file, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

// expect ends the task and checks what it has reported.
func (f *fixture) expect(want string) {
	f.t.Helper()
	if err := f.tracker.settleProposals(true); err != nil {
		f.t.Fatal(err)
	}
	f.tracker.Close()
	if got := f.show(len(f.table)); got != want {
		f.t.Errorf("records:\n got %s\nwant %s", got, want)
	}
}
