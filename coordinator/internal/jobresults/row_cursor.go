// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"cmp"
	"context"
	"io"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/rows"
)

// RowCursor reads each row of a running map once. Rows that it has read while the state held them may be in
// blobs the next time, in the same order. The zero value is before the first row.
type RowCursor struct {
	// The first blobs chunks have been read, and so many bytes after them.
	blobs, bytes int
}

// EachNewRow is EachRow for the entries that have come since its last call. After an error the cursor is of no use.
func (c *RowCursor) EachNewRow(ctx context.Context, blobs dataset.Blobs, chunks []state.RowChunk, f func(rows.Entry) error) error {
	return c.eachUnread(ctx, blobs, chunks, func(unread []byte) error { return EachRow(ctx, blobs, []state.RowChunk{{Held: unread}}, f) })
}

// eachNewReceipt is EachNewRow for receipts, which it leaves as runs.
func (c *RowCursor) eachNewReceipt(ctx context.Context, blobs dataset.Blobs, chunks []state.RowChunk, f func(inventory.ReceiptRun)) error {
	return c.eachUnread(ctx, blobs, chunks, func(unread []byte) error {
		return cmp.Or(inventory.EachReceipt(unread, f), ctx.Err())
	})
}

func (c *RowCursor) eachUnread(ctx context.Context, blobs dataset.Blobs, chunks []state.RowChunk, f func([]byte) error) error {
	for _, chunk := range chunks[min(c.blobs, len(chunks)):] {
		content, err := readChunk(ctx, blobs, chunk)
		if err != nil {
			return err
		}
		unread := content[min(c.bytes, len(content)):]
		if err := f(unread); err != nil {
			return err
		}
		c.bytes += len(unread)
		if chunk.Digest != "" {
			c.blobs, c.bytes = c.blobs+1, c.bytes-len(content)
		}
	}
	return nil
}

// readChunk returns the content of a chunk. A blob has about PackSize bytes.
func readChunk(ctx context.Context, blobs dataset.Blobs, chunk state.RowChunk) ([]byte, error) {
	if chunk.Digest == "" {
		return chunk.Held, nil
	}
	file, err := blobs.Open(ctx, []byte(chunk.Digest))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}
