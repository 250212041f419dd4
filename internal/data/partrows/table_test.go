// SPDX-License-Identifier: Apache-2.0

package partrows

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

type numberRow[T any] struct {
	ID    int64 `parquet:"id"`
	State T     `parquet:"state"`
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// partContent has the ids from first on.
func partContent[T any](first, count int64, state T) []byte {
	var values []numberRow[T]
	for i := range count {
		values = append(values, numberRow[T]{first + i, state})
	}
	var file bytes.Buffer
	must(0, parquet.Write(&file, values))
	return file.Bytes()
}

// newTestTable has part 1 in its folder, without its row 1. Part 2 has another type, and is stored by its digest.
func newTestTable(t *testing.T) *Table {
	folder, content := t.TempDir(), partContent(0, 2*firstWindow, int32(7))
	part, path := must(parquetpart.Open(bytes.NewReader(content), int64(len(content)))), tablefolder.StagedPath(folder, 1, 1)
	var rewritten bytes.Buffer
	must(0, part.Rewrite(t.Context(), &rewritten, must(sharding.ParsePacked([]uint64{0, 1, 2, part.Rows() - 2})), nil))
	must(0, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, rewritten.Bytes(), 0o600)))
	spec := &volleyv1.JobSpec{Results: &volleyv1.ResultTable{To: folder, WrittenByTasks: true}}
	result := TableOf("1", spec, func(_ context.Context, _ string, _ []byte, w io.Writer) error {
		_, err := w.Write(partContent(-5, 3, 0.5))
		return err
	})
	result.fields = map[string]bool{"id": true, "text": true}
	return result
}

// listRecords has a failed record for nil.
func listRecords(places ...*volleyv1.PartRows) Listing {
	return SplitRecords(func(yield func(*volleyv1.Child, error) bool) {
		for i, at := range places {
			c := &volleyv1.Child{Index: uint64(i), State: volleyv1.JobState_JOB_STATE_SUCCEEDED, PartRows: at}
			if at == nil {
				c.State, c.StatusReason, c.Params = volleyv1.JobState_JOB_STATE_FAILED, "bad", `{"id":99,"text":"not kept"}`
			}
			if !yield(c, nil) {
				return
			}
		}
	}, false)
}

func TestJSONAndParquetHaveTheSameRows(t *testing.T) {
	t.Parallel()
	parts := newTestTable(t)
	listing := listRecords([]*volleyv1.PartRows{{Part: 1, FirstRow: 3, Rows: 2}, {}, {Part: 2, FirstRow: 1, Rows: 1, Digest: []byte{1}}, nil, {Part: 1, Rows: 1}}...)
	const want = `{"index":0,"id":3,"output.state":7,"state":"SUCCEEDED","error":null}
{"index":0,"id":4,"output.state":7,"state":"SUCCEEDED","error":null}
{"index":2,"id":-4,"output.state":0.5,"state":"SUCCEEDED","error":null}
{"index":3,"id":99,"output.state":null,"state":"FAILED","error":"bad"}
{"index":4,"id":0,"output.state":7,"state":"SUCCEEDED","error":null}
`
	var lines, file, linesOfFile bytes.Buffer
	must(export.Write(&lines, export.JSONL, WithValues(t.Context(), parts, listing, FieldsAsParams), export.Options{Rows: export.Records}))
	info := must(WriteParquet(t.Context(), &file, parts, listing, false))
	r := must(table.Open(table.Source{Data: bytes.NewReader(file.Bytes()), Size: int64(file.Len())}, table.Options{}))
	for range info.Rows {
		fmt.Fprintf(&linesOfFile, "%s\n", must(r.Next()))
	}
	for _, got := range []string{lines.String(), linesOfFile.String()} {
		if strings.ReplaceAll(got, "7.0", "7") != want {
			t.Errorf("rows:\n%swant:\n%s", got, want)
		}
	}
}

func TestRowsComeInTheOrderOfTheListing(t *testing.T) {
	t.Parallel()
	var places []*volleyv1.PartRows
	var got, want []string
	for row := uint64(2*firstWindow - 1); row > 1; row-- {
		places, want = append(places, &volleyv1.PartRows{Part: 1, FirstRow: row, Rows: 1}), append(want, fmt.Sprintf(`{"id":%d,"state":7}`, row))
	}
	for entry, err := range WithValues(t.Context(), newTestTable(t), listRecords(places...), FieldsAsBoth) {
		got = append(got, must(entry, err).GetOutput())
	}
	if !slices.Equal(got, want) {
		t.Errorf("%d rows, want %d: %.200s", len(got), len(want), fmt.Sprint(got))
	}
}

func TestMissingRowsNameTheFolder(t *testing.T) {
	t.Parallel()
	parts := newTestTable(t)
	for _, at := range []*volleyv1.PartRows{{Part: 1, Rows: 3}, {Part: 3, Rows: 1}} {
		if _, err := WriteParquet(t.Context(), io.Discard, parts, listRecords(at), true); !strings.Contains(fmt.Sprint(err), " in "+parts.folder) {
			t.Errorf("%v: error %v", at, err)
		}
	}
}
