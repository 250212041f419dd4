// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"crypto/sha256"
	"net/http"
	"net/url"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Kind says whether a request may get an earlier answer.
type Kind int

// The kinds of requests.
const (
	// Other is neither kept nor awaited, such as a HEAD, a part of a file, or a WebSocket.
	Other Kind = iota
	// Write must reach its server each time.
	Write
	// Get has one answer, which ages.
	Get
	// ModelCall and NamedPath write nothing, and may have a different answer each time.
	ModelCall
	NamedPath
)

func (k Kind) isKeepable() bool { return k != Other && k != Write }

// Digest identifies a request. It is a secret: it opens the request's sealed answers.
type Digest [sha256.Size]byte

// Request is what a Keeper needs to know of a request.
type Request struct {
	Job   uint64
	Limit string
	Kind  Kind
	// Keeping is nil if the limit keeps no answers.
	Keeping *volleyv1.AnswerKeeping
	Body    []byte
	// Digest identifies the request as if it had this body. It is called only if the answer is kept or remembered.
	Digest func(body []byte) Digest
	// DigestURL identifies what a GET reads and a write changes.
	DigestURL func(*url.URL) Digest
	AddToBill func(*volleyv1.Bill)
	// Decompress undoes the Content-Encoding of a body.
	Decompress func(h http.Header, body []byte, maxBytes int64) ([]byte, error)
}
