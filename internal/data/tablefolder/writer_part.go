// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"strings"

	"github.com/volley-batch/volley/internal/data/destination"
)

// newWriterPart returns a part of a Writer, whose rows are not counted yet.
func newWriterPart(to string, e destination.Entry) *partFile {
	return &partFile{path: destination.Join(to, e.Name), size: e.Size, whole: &wholeFile{name: e.Name}}
}

// countWriterRows sets the rows of a Writer's part. It believes the receipt while the size is right.
func countWriterRows(ctx context.Context, f *partFile, r receipt) error {
	if f.size == r.Size && len(r.Digest) > 0 {
		f.whole.rows = uint64(len(r.RowHashes))
		return nil
	}
	if strings.HasSuffix(f.whole.name, ".parquet") {
		read := &partFile{path: f.path}
		err := read.readFooter(ctx, new(schemaSet))
		f.whole.rows = read.countRows()
		return err
	}
	var counter textCounter
	err := copyContent(ctx, &counter, f.path)
	f.whole.rows = counter.lines
	return err
}

// matchesReceipt reads all of a Writer's part. Without a digest in a readable receipt, it does not match.
func matchesReceipt(ctx context.Context, f *partFile, receiptPath string) (bool, error) {
	content, err := readFile(ctx, receiptPath)
	r := decodeReceipt(content)
	if err != nil || r.Size != f.size {
		return false, ignoreMissing(err)
	}
	hash := sha256.New()
	err = copyContent(ctx, hash, f.path)
	return bytes.Equal(hash.Sum(nil), r.Digest), err
}

func copyContent(ctx context.Context, w io.Writer, path string) error {
	file, err := destination.Open(ctx, path)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.Copy(w, file)
	return err
}

// textCounter counts what is written to it. The last line needs no line feed.
type textCounter struct {
	bytes    int64
	lines    uint64
	isInLine bool
}

func (c *textCounter) Write(p []byte) (int, error) {
	c.bytes += int64(len(p))
	for line := range bytes.Lines(p) {
		if !c.isInLine {
			c.lines++
		}
		c.isInLine = line[len(line)-1] != '\n'
	}
	return len(p), nil
}
