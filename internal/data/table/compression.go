// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// compression is that of a whole file. The numbers are stored in dialects.
type compression uint8

const (
	uncompressed compression = iota
	gzipped
	zstandard
)

// maxZstdWindow is in bytes, and the limit of the zstd command too.
const maxZstdWindow = 128 << 20

func detectCompression(head []byte) compression {
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		return gzipped
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")),
		len(head) > 3 && head[0]&0xf0 == 0x50 && string(head[1:4]) == "\x2a\x4d\x18": // a skippable frame, as of pzstd
		return zstandard
	}
	return uncompressed
}

func (c compression) String() string { return [...]string{"none", "gzip", "zstd"}[c] }

func (c compression) open(r io.Reader) (io.ReadCloser, error) {
	switch c {
	case gzipped:
		return gzip.NewReader(r)
	case zstandard:
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	}
	return io.NopCloser(r), nil
}
