// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"crypto/md5"  //nolint:gosec // the server chooses the algorithm
	"crypto/sha1" //nolint:gosec // the same
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
	"net/http"
	"strings"
	"sync"
)

// checksumMismatch begins the error of a checksumReader, and that of the SDK's reader.
const checksumMismatch = "checksum did not match"

// checksumMode is the header that asks for the checksum of an object.
const checksumMode = "X-Amz-Checksum-Mode"

// maxCheckedByETag is the size in bytes up to which MD5 costs less than to have a faster checksum looked up.
const maxCheckedByETag = 16 << 10

// mayBeCheckedByETag reports whether the object is small, and its ETag looks like an MD5 sum. Mostly it is that of the content.
func mayBeCheckedByETag(o Object) bool {
	return o.Size > 0 && o.Size <= maxCheckedByETag && len(o.ETag) == hex.EncodedLen(md5.Size)
}

func hasMD5(content []byte, sumInHex string) bool {
	sum := md5.Sum(content) //nolint:gosec // against damage, not against forgery
	return strings.EqualFold(hex.EncodeToString(sum[:]), sumInHex)
}

// crc64NVME has the polynomial of CRC-64/NVME, with its bits reversed as package crc64 wants them.
var crc64NVME = sync.OnceValue(func() *crc64.Table { return crc64.MakeTable(0x9a6c9329ac4bc9b5) })

// checksums has the usual algorithms by the end of their header's name, X-Amz-Checksum-…. The header has the
// sum in base64: Amazon S3 API Reference (2006-03-01), "GetObject".
var checksums = map[string]func() hash.Hash{
	"Crc32":     func() hash.Hash { return crc32.NewIEEE() },
	"Crc32c":    func() hash.Hash { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) },
	"Crc64nvme": func() hash.Hash { return crc64.New(crc64NVME()) },
	"Md5":       md5.New,
	"Sha1":      sha1.New,
	"Sha256":    sha256.New,
	"Sha512":    sha512.New,
}

// verifyChecksum returns the body of an answer, which fails at its end if it has not the checksum that the
// server has sent. ok is false if the algorithm is unknown, and left to the SDK.
func verifyChecksum(answer *http.Response) (body io.ReadCloser, ok bool) {
	if r := answer.Request; r != nil && r.Header.Get(checksumMode) == "" { // AWS_RESPONSE_CHECKSUM_VALIDATION has turned it off
		return answer.Body, true
	}
	ok = true
	for name, values := range answer.Header {
		algorithm, isChecksum := strings.CutPrefix(name, "X-Amz-Checksum-")
		// A sum that ends in -N is that of the sums of N parts, and cannot be checked.
		if !isChecksum || algorithm == "Type" || values[0] == "" || strings.Contains(values[0], "-") {
			continue
		}
		if newHash := checksums[algorithm]; newHash != nil {
			return &checksumReader{ReadCloser: answer.Body, hash: newHash(), want: values[0]}, true
		}
		ok = false
	}
	return answer.Body, ok
}

type checksumReader struct {
	io.ReadCloser
	hash hash.Hash
	want string // in base64
}

func (r *checksumReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.hash.Write(p[:n])
	if errors.Is(err, io.EOF) {
		if got := base64.StdEncoding.EncodeToString(r.hash.Sum(nil)); got != r.want {
			return n, fmt.Errorf("%s: the server has sent %s, and the content has %s", checksumMismatch, r.want, got)
		}
	}
	return n, err
}
