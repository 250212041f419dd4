// SPDX-License-Identifier: Apache-2.0

package console

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/partrows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRowsPageReadsPartsOrSaysWhereTheyAre(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{Results: &volleyv1.ResultTable{To: t.TempDir(), WrittenByTasks: true}}
	parts := partrows.TableOf("1", spec, func(_ context.Context, _ string, _ []byte, w io.Writer) error {
		return parquet.Write(w, make([]struct{ ID, Label int }, 20))
	})
	pageOf := func(at *volleyv1.PartRows) *rowsPage {
		p := &rowsPage{jobHeader: &jobHeader{Spec: spec}}
		addPartRows(t.Context(), p, parts, []*volleyv1.Child{{Params: `{"ID":0}`, PartRows: at}, {Index: 1, PartRows: &volleyv1.PartRows{}}})
		return p
	}
	p := pageOf(&volleyv1.PartRows{Part: 1, Rows: 20, Digest: []byte{1}})
	if len(p.Rows) != maxRowsOfRecord+1 || p.RowsOfRecord == 0 || !slices.Equal(p.Values, fieldNames{"Label"}) {
		t.Errorf("%d rows with the values %v, and the error %q", len(p.Rows), p.Values, p.TableError)
	}
	p = pageOf(&volleyv1.PartRows{Part: 2, Rows: 3})
	if len(p.Rows) != 2 || !strings.Contains(p.TableError, spec.Results.To) {
		t.Errorf("without the part: %d rows, and the error %q", len(p.Rows), p.TableError)
	}
}
