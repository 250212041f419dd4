// SPDX-License-Identifier: Apache-2.0

package image

import (
	"bufio"
	"bytes"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// formatOf names the format of a file by its first 64 bytes. Empty: it may be a plain tar archive.
func formatOf(head []byte) string {
	for _, f := range []struct{ name, magic string }{
		{"gzip", "\x1f\x8b\x08"}, {"zstd", "\x28\xb5\x2f\xfd"}, {"xz", "\xfd7zXZ\x00"},
	} {
		if bytes.HasPrefix(head, []byte(f.magic)) {
			return f.name
		}
	}
	switch {
	case len(head) >= 4 && head[0]&0xf0 == 0x50 && string(head[1:4]) == "\x2a\x4d\x18": // a skippable frame: RFC 8878, 3.1.2
		return "zstd"
	case len(head) >= 10 && string(head[:3]) == "BZh" && string(head[4:10]) == "1AY&SY":
		return "bzip2"
	case bytes.HasPrefix(head, []byte("hsqs")):
		return "squashfs"
	case bytes.Contains(head, []byte("SIF_MAGIC")):
		return "sif"
	}
	return ""
}

// Decompress reads a layer that is plain, gzip or zstd. It goes by the content,
// because media types are often wrong. Close does not close r.
func Decompress(r io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReaderSize(r, 256<<10)
	head, _ := buffered.Peek(64) // a failure comes again with the next read
	switch formatOf(head) {
	case "gzip":
		return gzip.NewReader(buffered)
	case "zstd":
		z, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	}
	return io.NopCloser(buffered), nil
}
