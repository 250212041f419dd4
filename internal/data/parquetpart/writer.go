// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// A row group ends at so many bytes in the writer's memory, or of encoded rows, which readers need about as much for.
const (
	maxHeldBytes  = 16 << 20
	maxGroupBytes = 128 << 20
)

// Writer writes a Parquet file from encoded rows of its schema.
type Writer struct {
	out     *bufio.Writer
	offset  int64
	footer  fileFooter
	columns []columnWriter
	// These count the encoded rows of the current row group.
	pendingRows, pendingBytes int64
}

// NewWriter returns a writer that compresses with Snappy.
func NewWriter(out io.Writer, s *Schema) *Writer {
	// The ReadFrom of a file is hidden, since it would copy chunks in small reads.
	w := &Writer{out: bufio.NewWriterSize(struct{ io.Writer }{out}, readBuffer), offset: int64(len(magic))}
	w.footer = fileFooter{Version: 2, Schema: s.root.appendElements(nil), Metadata: s.footerMetadata(), CreatedBy: createdBy}
	for _, leaf := range s.leafColumns() {
		w.columns = append(w.columns, columnWriter{leaf: leaf, codec: format.Snappy})
		w.footer.ColumnOrders = append(w.footer.ColumnOrders, format.ColumnOrder{Value: &format.TypeDefinedOrder{}})
	}
	_, _ = w.out.WriteString(magic) // it fits into the buffer
	return w
}

// WriteRow adds a row of a RowReader, or of Schema.AppendRowOfTexts.
func (w *Writer) WriteRow(row []byte) error {
	w.pendingRows, w.pendingBytes = w.pendingRows+1, w.pendingBytes+int64(len(row))
	held := 0
	for i := range w.columns {
		c := &w.columns[i]
		row = c.pending.addFirstOf(row)
		if c.pendingBytes() >= pageBytes {
			if err := c.flushPage(); err != nil {
				return fmt.Errorf("write the column %q: %w", c.leaf.path[0], err)
			}
		}
		held += c.pendingBytes() + len(c.pages)
	}
	if held < maxHeldBytes && w.pendingBytes < maxGroupBytes {
		return nil
	}
	return w.flushRowGroup()
}

func (w *Writer) flushRowGroup() error {
	rows := w.pendingRows
	if rows == 0 {
		return nil
	}
	w.pendingRows, w.pendingBytes = 0, 0
	return w.writeRowGroup(rows, func(leaf int) (chunkMetadata, io.Reader, error) { return w.columns[leaf].finishChunk() })
}

// copyRowGroup needs RowReader.changesNoPage, and no rows to be pending.
func (w *Writer) copyRowGroup(from *RowReader, group int) error {
	return w.writeRowGroup(int64(from.part.groups[group].Count), func(leaf int) (chunkMetadata, io.Reader, error) {
		chunk := from.chunkOf(group, leaf)
		return copyChunkMetadata(chunk), from.part.chunkBytes(chunk), nil
	})
}

func (w *Writer) writeRowGroup(rows int64, chunkOf func(leaf int) (chunkMetadata, io.Reader, error)) error {
	group := rowGroup{NumRows: rows}
	for i := range w.columns {
		leaf := w.columns[i].leaf
		chunk, pages, err := chunkOf(i)
		if err == nil {
			_, err = io.CopyN(w.out, pages, chunk.CompressedSize)
		}
		if err != nil {
			return fmt.Errorf("write the column %q: %w", leaf.path[0], err)
		}
		if chunk.DataPageOffset > 0 {
			chunk.DictionaryPageOffset = w.offset
		}
		chunk.Type, chunk.Path, chunk.DataPageOffset = leaf.element.Type.V, leaf.path, w.offset+chunk.DataPageOffset
		group.Columns = append(group.Columns, columnChunk{Metadata: chunk})
		group.UncompressedSize += chunk.UncompressedSize
		w.offset += chunk.CompressedSize
	}
	w.footer.RowGroups, w.footer.NumRows = append(w.footer.RowGroups, group), w.footer.NumRows+rows
	return nil
}

// Close writes the rest of the file. It does not close the output.
func (w *Writer) Close() error {
	if err := w.flushRowGroup(); err != nil {
		return err
	}
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), &w.footer)
	if err != nil {
		return fmt.Errorf("encode the footer: %w", err)
	}
	_, _ = w.out.Write(append(binary.LittleEndian.AppendUint32(footer, uint32(len(footer))), magic...)) // Flush returns the error
	return w.out.Flush()
}
