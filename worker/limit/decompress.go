// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bufio"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
)

const (
	// maxEncodings bounds the layers of compression; more would only waste our CPU.
	maxEncodings = 3
	// maxZstdWindow is what RFC 8878 asks everybody to support.
	maxZstdWindow = 8 << 20
)

// decompress undoes the encodings of Content-Encoding, which servers use even when not asked to. A
// body that then begins like a gzip file is decompressed as well.
func decompress(body io.Reader, encodings []string) (io.Reader, error) {
	var names []string
	for name := range strings.SplitSeq(strings.ToLower(strings.Join(encodings, ",")), ",") {
		if name = strings.TrimSpace(name); name != "" && name != "identity" {
			names = append(names, name)
		}
	}
	if len(names) > maxEncodings {
		return nil, fmt.Errorf("it was compressed %d times", len(names))
	}
	for _, name := range slices.Backward(names) {
		var err error
		if body, err = decompressOnce(body, name); err != nil {
			return nil, err
		}
	}
	r := bufio.NewReader(body)
	if magic, _ := r.Peek(2); string(magic) == "\x1f\x8b" { // on an error it is too short for gzip
		return decompressOnce(r, "gzip")
	}
	return r, nil
}

func decompressOnce(body io.Reader, name string) (io.Reader, error) {
	r := bufio.NewReader(body)
	magic, err := r.Peek(2)
	if errors.Is(err, io.EOF) && len(magic) == 0 {
		return r, nil // an empty body is empty in any encoding
	}
	switch name {
	case "gzip", "x-gzip":
		if string(magic) != "\x1f\x8b" {
			return r, nil // declared, but not compressed
		}
		return gzip.NewReader(r)
	case "deflate": // should have a zlib header, which some servers omit
		if len(magic) == 2 && magic[0]&0x0f == 8 && (uint(magic[0])<<8|uint(magic[1]))%31 == 0 {
			return zlib.NewReader(r)
		}
		return flate.NewReader(r), nil
	case "br":
		return brotli.NewReader(r), nil
	case "zstd":
		z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		return z, nil
	}
	return nil, fmt.Errorf("unknown encoding %q", name)
}

// decompressBytes is decompress for a whole body, of which it returns up to maxBytes.
func decompressBytes(h http.Header, body []byte, maxBytes int64) ([]byte, error) {
	plain, err := decompress(bytes.NewReader(body), h.Values("Content-Encoding"))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(plain, maxBytes))
}
