// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestOffsetsOfScatteredRecords(t *testing.T) {
	t.Parallel()
	tr := NewTracker(Task{
		Records: []sharding.Run{{First: 50, Count: 2}, {First: 7, Count: 3}}, Done: []sharding.Run{{First: 3, Count: 1}},
	}, "", nil)
	want := []sharding.Run{{First: 50, Count: 2}, {First: 7, Count: 1}, {First: 9, Count: 1}}
	if diff := cmp.Diff(want, tr.Records(tr.Pending())); diff != "" || tr.Record(2) != 7 {
		t.Error(diff, tr.Record(2))
	}
}

func TestReportsStayBelowTheirLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, numbered(4), Task{})
	for offset, size := range []int{reportBytes - 8, rows.MaxRow, rows.MaxRow + 1, 1} {
		f.tracker.Done(uint64(offset), bytes.Repeat([]byte("x"), size))
	}
	f.tracker.Close()
	if f.largest > 2<<20 || f.done.Len() != 3 || !f.failed.Contains(2) {
		t.Errorf("largest report %d, %d done, %d failed", f.largest, f.done.Len(), f.failed.Len())
	}
}

func TestWholeTaskReportsRecordsAtItsEnd(t *testing.T) {
	t.Parallel()
	for want, succeeds := range map[string]bool{"{} ok": true, "- -": false} {
		f := newFixture(t, numbered(2), Task{Whole: true})
		f.tracker.Done(0, []byte("{}"))
		if f.tracker.Done(1, nil); succeeds {
			f.tracker.ReportAll()
		}
		if f.expect(want); f.text[0] != "{}" {
			t.Errorf("rows: %v", f.text)
		}
	}
}

func TestAnswerThatEndsItsTaskGetsNoFile(t *testing.T) {
	t.Parallel()
	for _, endsWithAnswer := range []bool{false, true} {
		f := newFixture(t, numbered(1), Task{EndsWithAnswer: endsWithAnswer})
		f.tracker.Done(0, []byte("{}"))
		if err := f.tracker.Flush(); err != nil {
			t.Fatal(err)
		}
		if path := f.tracker.Close(); (path == "") != endsWithAnswer {
			t.Errorf("with EndsWithAnswer %t its file is %q", endsWithAnswer, path)
		}
		f.expect("{}")
	}
}

// TestRecover kills the worker in the second process of a search, at each length of its write-ahead file.
func TestRecover(t *testing.T) {
	t.Parallel()
	f := newFixture(t, numbered(7), Task{})
	first := f.start(Process{})
	f.write(`{"v":0}` + "\n" + `{"id":1}` + "\n")
	first.End(Failed, true)
	f.tracker.Fail(2, "bad")
	second := f.start(Process{Offsets: []sharding.Run{{First: 3, Count: 4}}})
	f.write(`{"v":3}` + "\n" + `{"v":`)
	if err := second.AddSocketRow([]byte(`{"id":5}`)); err != nil {
		t.Fatal(err)
	}
	log, err := os.ReadFile(f.log)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "log")
	for size := len(log); size >= 0; size -= 7 {
		if err := os.WriteFile(path, log[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		var l ledger
		found, err := Recover(path, l.report)
		if err == nil {
			err = found.Finish(f.table)
		}
		const want = `{"v":0} {"id":1} !bad - - {"id":5} -`
		if got := l.show(7); size == len(log) && (got != want || err != nil) {
			t.Errorf("error %v, records:\n got %s\nwant %s", err, got, want)
		}
		if l.done.Contains(4) || l.done.Contains(6) {
			t.Errorf("%d bytes: %s", size, l.show(7))
		}
	}
}

func BenchmarkDone(b *testing.B) {
	const records = 1 << 24
	tr := NewTracker(Task{Records: []sharding.Run{{Count: records}}}, os.DevNull, func(*volleyv1.RecordReport) {})
	defer tr.Close()
	row := []byte(`{"label":"cat","score":0.75}`)
	b.ReportAllocs()
	for i := uint64(0); b.Loop(); i++ {
		if tr.Done(i%records, row); i%256 == 255 && tr.Flush() != nil {
			b.Fatal("cannot flush")
		}
	}
}
