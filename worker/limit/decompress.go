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
	names := splitEncodings(encodings)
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

func splitEncodings(encodings []string) (names []string) {
	for name := range strings.SplitSeq(strings.ToLower(strings.Join(encodings, ",")), ",") {
		if name = strings.TrimSpace(name); name != "" && name != "identity" {
			names = append(names, name)
		}
	}
	return names
}

// knownEncodings are those of decompressOnce.
var knownEncodings = []string{"gzip", "x-gzip", "deflate", "br", "zstd"}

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

// decompressResponse undoes the Content-Encoding of a response as its body is read, so a stream goes on. It leaves
// alone what it cannot undo.
func decompressResponse(resp *http.Response) {
	names := splitEncodings(resp.Header.Values("Content-Encoding"))
	isUnknown := func(name string) bool { return !slices.Contains(knownEncodings, name) }
	isPossible := len(names) <= maxEncodings && !slices.ContainsFunc(names, isUnknown) && resp.StatusCode != http.StatusPartialContent
	if len(names) == 0 || !isPossible {
		return
	}
	resp.Body = &decompressedBody{ReadCloser: resp.Body, encodings: names}
	resp.ContentLength = -1
	dropHeadersOfBytes(resp.Header)
}

// dropHeadersOfBytes removes what describes the bytes of a body that was changed.
func dropHeadersOfBytes(h http.Header) {
	for _, name := range []string{"Content-Length", "Content-Encoding", "Content-Md5", "Content-Digest", "X-Amz-Crc32"} {
		h.Del(name)
	}
}

// decompressedBody waits for no byte before its first Read. Like the bodies of net/http, it keeps its error.
type decompressedBody struct {
	io.ReadCloser
	encodings []string
	plain     io.Reader
	err       error
}

func (b *decompressedBody) Read(p []byte) (n int, err error) {
	if b.plain == nil && b.err == nil {
		b.plain, b.err = decompress(b.ReadCloser, b.encodings)
	}
	if b.err == nil {
		n, b.err = b.plain.Read(p)
	}
	return n, b.err
}
