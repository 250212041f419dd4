// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestReadBack reads results as a map or a sweep from a file does.
func TestReadBack(t *testing.T) {
	t.Parallel()
	children := func(yield func(*volleyv1.Child, error) bool) {
		_ = yield(&volleyv1.Child{Params: `{"id":"007","名 前":" a,\"b\";\n\tc"}`, Output: `{"loss":0.25,"big":9007199254740993,"ok":true,"tags":["x",1]}`}, nil) &&
			yield(&volleyv1.Child{Index: 1, Params: `{"id":"1.10","名 前":"5\" disc"}`, Output: `{"loss":-1.5,"ok":false}`}, nil)
	}
	want := map[string][]string{
		"index": {"0", "1"}, "id": {"007", "1.10"}, "名 前": {" a,\"b\";\n\tc", `5" disc`}, "loss": {"0.25", "-1.5"},
		"big": {"9007199254740993", ""}, "ok": {"true", "false"}, "tags": {`["x",1]`, ""},
	}
	for _, format := range []Format{CSV, JSONL, JSON, Parquet} {
		var file bytes.Buffer
		if _, err := Write(&file, format, children, Options{}); err != nil {
			t.Fatal(err)
		}
		r, err := table.Open(table.Source{Name: "r." + string(format), Data: bytes.NewReader(file.Bytes()), Size: int64(file.Len())}, table.Options{})
		got := map[string][]string{}
		for err == nil {
			var record []byte
			var fields []table.Field
			if record, err = r.Next(); err == nil {
				fields, err = r.Dialect().Fields(nil, record)
			}
			for _, f := range fields {
				if want[f.Name] != nil {
					got[f.Name] = append(got[f.Name], string(f.Value))
				}
			}
		}
		if diff := cmp.Diff(want, got); diff != "" || !errors.Is(err, io.EOF) {
			t.Errorf("%s: %v\n%s", format, err, diff)
		}
	}
}
