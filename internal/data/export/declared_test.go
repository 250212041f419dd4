// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// typedRecords takes in turn the type and the value of a field x. An empty type is none.
func typedRecords(pairs ...string) (records []*volleyv1.Child) {
	for ; len(pairs) > 0; pairs = pairs[2:] {
		record := &volleyv1.Child{Params: `{"x":` + pairs[1] + `}`, ParamTypes: new("")}
		if pairs[0] != "" {
			record.ParamTypes = new(`{"members":{"x":` + pairs[0] + `}}`)
		}
		records = append(records, record)
	}
	return records
}

func TestParquetHasDeclaredTypes(t *testing.T) {
	t.Parallel()
	const date, millis = `{"kind":"date"}`, `{"kind":"timestamp","scale":3}`
	for name, c := range map[string]struct {
		records  []*volleyv1.Child
		inSchema string
	}{
		"far dates":         {typedRecords(date, `"5881580-07-11"`, date, `"-0044-03-15"`), "(DATE)"},
		"Spark's times":     {typedRecords(`{"kind":"int96"}`, `"9999-12-31T23:59:59.000000001"`), "int96 x"},
		"two units":         {typedRecords(millis, `"1969-12-31T23:59:59.999"`, `{"kind":"timestamp","scale":6}`, `"2025-01-01T00:00:00.000001"`), "MICROS"},
		"two kinds":         {typedRecords(date, `"2025-01-01"`, `{"kind":"bytes"}`, `"AA=="`), "(STRING)"},
		"an added record":   {typedRecords(date, `"2025-01-01"`, "", `"soon"`), "(STRING)"},
		"an added null":     {typedRecords(date, `"2025-01-01"`, "", `null`), "(DATE)"},
		"only nulls":        {typedRecords(`{"element":{"members":{"day":`+date+`}}}`, `null`), "day (DATE)"},
		"decimals":          {typedRecords(`{"element":{"kind":"decimal","precision":30,"scale":7}}`, `[-0.0000001,2.5000000,"12345678901234567890.1234567"]`), "DECIMAL(30,7)"},
		"a map":             {typedRecords(`{"key":`+date+`,"element":{"kind":"uint","bits":64}}`, `{"2025-01-01":18446744073709551615}`), "key (DATE)"},
		"a later version's": {typedRecords(`{"kind":"int","bits":128}`, `1`), "int64 x"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := write(t, Parquet, c.records, Options{Rows: Records, DataOnly: true})
			var want []string
			for _, record := range c.records {
				want = append(want, record.GetParams())
			}
			if diff := cmp.Diff(want, recordsOf(t, "r.parquet", file)); diff != "" {
				t.Error(diff)
			}
			f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(f.Schema().String(), c.inSchema) {
				t.Errorf("%s lacks %s", f.Schema(), c.inSchema)
			}
		})
	}
}

func TestValueOutsideItsTypeIsAnError(t *testing.T) {
	t.Parallel()
	record := typedRecords(`{"kind":"timestamp","scale":9}`, `"9999-01-01T00:00:00"`)[0]
	_, err := Write(io.Discard, Parquet, func(yield func(*volleyv1.Child, error) bool) { yield(record, nil) }, Options{})
	if err == nil || !strings.Contains(err.Error(), `column "x"`) {
		t.Errorf("got %v, want an error that names the column", err)
	}
}

func TestUnpickledColumnsComeLast(t *testing.T) {
	t.Parallel()
	const pair = "gAVLAUsChi4=" // (1, 2)
	done := volleyv1.JobState_JOB_STATE_SUCCEEDED
	got := write(t, CSV, []*volleyv1.Child{
		{State: done, Params: `{"watched":{"item":"a.jpg"},"files":"f"}`, Output: `{"valuePickle":"` + pair + `"}`},
		{State: done, Params: `{"itemPickle":"` + pair + `"}`, Output: `{"valuePickle":"none"}`},
	}, Options{Rows: Records})
	want := []string{
		"index,watched.item,files,itemPickle,valuePickle,state,error,item,value",
		"0,a.jpg,f,," + pair + `,SUCCEEDED,,a.jpg,"[1,2]"`,
		"0,,," + pair + `,none,SUCCEEDED,,"[1,2]",`,
	}
	if diff := cmp.Diff(want, strings.Fields(string(got))); diff != "" {
		t.Error(diff)
	}
}
