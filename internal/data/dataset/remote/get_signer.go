// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// emptySHA256 is the hash of a request without a body.
const emptySHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// signedHeaders are those of a directGetter that are signed if they are there, in the order of a signature.
// Accept-Encoding is left out: see s3store.AdaptToEndpoint.
var signedHeaders = [...]struct{ key, name string }{
	{"If-Match", "if-match"},
	{checksumMode, "x-amz-checksum-mode"},
	{"X-Amz-Content-Sha256", "x-amz-content-sha256"},
	{"X-Amz-Date", "x-amz-date"},
	{"X-Amz-Security-Token", "x-amz-security-token"},
}

// getSigner signs the requests of a directGetter with Signature Version 4: Amazon S3 API Reference (2006-03-01),
// "Signature Calculations for the Authorization Header". It gives the same result as the SDK's signer in a
// fraction of the time (BenchmarkSign), since these requests have no query, no body and known headers.
type getSigner struct {
	region string

	mu     sync.Mutex
	second int64     // Unix time of the last request
	date   []string  // the same as the header X-Amz-Date; requests share it
	scope  string    // day, region and service
	secret string    // of the last request
	mac    hash.Hash // has the key that is derived from secret and scope
	text   []byte    // reused
}

// addSignature adds the date, the session token and the signature to a request whose Host and URL.RawPath are set.
func (s *getSigner) addSignature(r *http.Request, credentials aws.Credentials, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mac == nil || s.second != now.Unix() || s.secret != credentials.SecretAccessKey {
		s.deriveKey(credentials.SecretAccessKey, now)
	}
	r.Header["X-Amz-Date"] = s.date
	if credentials.SessionToken != "" {
		r.Header["X-Amz-Security-Token"] = []string{credentials.SessionToken}
	}
	var room [128]byte
	names := append(room[:0], "host"...)
	text := appendStrings(s.text[:0], "GET\n", r.URL.RawPath, "\n\nhost:", r.Host, "\n")
	for _, h := range signedHeaders {
		if values := r.Header[h.key]; values != nil {
			names = appendStrings(names, ";", h.name)
			text = appendStrings(text, h.name, ":", strings.TrimSpace(values[0]), "\n")
		}
	}
	sum := sha256.Sum256(appendStrings(append(append(text, '\n'), names...), "\n", emptySHA256))

	text = hex.AppendEncode(appendStrings(text[:0], "AWS4-HMAC-SHA256\n", s.date[0], "\n", s.scope, "\n"), sum[:])
	s.mac.Reset()
	s.mac.Write(text)
	sum = [sha256.Size]byte(s.mac.Sum(text[:0]))

	text = appendStrings(text[:0], "AWS4-HMAC-SHA256 Credential=", credentials.AccessKeyID, "/", s.scope, ", SignedHeaders=")
	s.text = hex.AppendEncode(append(append(text, names...), ", Signature="...), sum[:])
	r.Header["Authorization"] = []string{string(s.text)}
}

// deriveKey prepares for the requests of one second. The caller holds mu.
func (s *getSigner) deriveKey(secret string, now time.Time) {
	s.second, s.secret, s.date = now.Unix(), secret, []string{now.UTC().Format("20060102T150405Z")}
	parts := []string{s.date[0][:len("20060102")], s.region, "s3", "aws4_request"}
	s.scope, s.mac = strings.Join(parts, "/"), hmac.New(sha256.New, []byte("AWS4"+secret))
	for _, part := range parts {
		s.mac.Write([]byte(part))
		s.mac = hmac.New(sha256.New, s.mac.Sum(nil))
	}
}

func appendStrings(dst []byte, parts ...string) []byte {
	for _, part := range parts {
		dst = append(dst, part...)
	}
	return dst
}
