// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"context"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
)

// footerGuessBytes mostly holds a footer, which then takes one request.
const footerGuessBytes = 16 << 10

func readParquetFooter(ctx context.Context, at location, f listedFile) (*table.ParquetFooter, error) {
	src := table.Source{Name: at.label(f), Size: f.size}
	if f.size == 0 { // a part without rows
		return new(table.ParquetFooter), nil
	}
	if at.bucketURL != "" {
		src.Data = &tailReader{ctx: ctx, object: at.object(f)}
		return table.ReadParquetFooter(src)
	}
	content, err := at.open(ctx, f)
	if err != nil {
		return nil, err
	}
	defer func() { _ = content.Close() }() // opened for reading
	src.Data = content
	return table.ReadParquetFooter(src)
}

// tailReader keeps the end of an object, from the lowest offset that was read.
type tailReader struct {
	ctx    context.Context // ReadAt has none
	object remote.Object
	tail   []byte
}

func (r *tailReader) ReadAt(p []byte, offset int64) (int, error) {
	start := r.object.Size - int64(len(r.tail))
	if offset < start {
		var more bytes.Buffer
		first := max(0, min(offset, r.object.Size-footerGuessBytes))
		if err := remote.CopyRange(r.ctx, r.object, first, start, &more); err != nil {
			return 0, err
		}
		r.tail = append(more.Bytes(), r.tail...)
		start = first
	}
	return bytes.NewReader(r.tail).ReadAt(p, offset-start)
}
