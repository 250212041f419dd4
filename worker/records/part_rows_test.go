// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestRowsOfPartAreMatchedByKey(t *testing.T) {
	type row struct {
		Kind string `parquet:"kind"`
		ID   int64  `parquet:"id"`
	}
	fieldsOf := func(record uint64) (sharding.Point, error) {
		return sharding.NewPoint([]string{"kind", "id"}, []sharding.Value{sharding.StringValue("cat"), sharding.StringValue(fmt.Sprint(record))})
	}
	for _, c := range []struct {
		ids  []int64
		want string
	}{
		{[]int64{5, 6, 7}, "[{0 1} {1 1} {2 1}]"},
		{[]int64{7, 5, 5}, "[{1 2} {0 0} {0 1}]"},
		{nil, "[{0 0} {0 0} {0 0}]"},
		{[]int64{5, 6, 5}, "[]"},
		{[]int64{6, 7, 8}, "[]"},
	} {
		var table []row
		for _, id := range c.ids {
			table = append(table, row{"cat", id})
		}
		var file bytes.Buffer
		if err := parquet.Write(&file, table, parquet.MaxRowsPerRowGroup(2)); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenPartFile(bytes.NewReader(file.Bytes()), int64(file.Len()-1)); err == nil {
			t.Error("a file without its end was opened")
		}
		part, err := OpenPartFile(bytes.NewReader(file.Bytes()), int64(file.Len()))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := part.MatchRows([]sharding.Run{{First: 5, Count: 3}}, fieldsOf); err != nil || fmt.Sprint(got) != c.want {
			t.Errorf("ids %v: got %v, %v; want %s", c.ids, got, err, c.want)
		}
	}
}

func TestReceiptsAreReportedAsRuns(t *testing.T) {
	var report *volleyv1.RecordReport
	task := Task{Records: []sharding.Run{{First: 10, Count: 3}, {First: 50, Count: 4}}, InParts: true}
	tracker := NewTracker(task, filepath.Join(t.TempDir(), "log"), func(r *volleyv1.RecordReport) {
		r.Rows = append(report.GetRows(), r.GetRows()...)
		report = r
	})
	tracker.DoneWithRows([]sharding.Run{{Count: 6}}, rows.Receipt{Part: 9}, []PartRows{{0, 2}, {2, 2}, {4, 2}, {6, 2}, {}, {}})
	tracker.Done(6, []byte(`{"label":"cat"}`))
	tracker.Close()
	got := ""
	for e, err := range rows.ReadRuns(bytes.NewReader(report.GetRows())) {
		if err != nil {
			t.Fatal(err)
		}
		receipt, _ := e.Receipt()
		got += fmt.Sprintln(e.Record, e.Failed, receipt)
	}
	if want := "10 false {9 0 2 3 }\n50 false {9 6 2 1 }\n51 false {0 0 0 2 }\n53 true {0 0 0 0 }\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
