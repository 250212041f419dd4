// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/volley-batch/volley/worker/internal/tokenmeter"
)

// maxDecompressedAnswer bounds the work for one compressed answer, in bytes.
const maxDecompressedAnswer = 256 << 20

// meteredBody reads what a request has cost from its response. It reports that once, and before the program sees the
// end of the answer, since the task may end right then.
type meteredBody struct {
	io.ReadCloser
	report    func(outcome)
	isStream  bool
	encodings []string

	mu         sync.Mutex         // a timer may close the body during a read
	answer     *tokenmeter.Answer // nil: it has been reported
	unread     int64              // bytes; negative: not known
	compressed []byte
	// lacksCredit is for the outcome.
	lacksCredit bool
}

// meterResponse calls report when the outcome of a successful request is known.
func meterResponse(resp *http.Response, cost *requestCost, report func(outcome)) {
	kind := resp.Header.Get("Content-Type")
	b := &meteredBody{ReadCloser: resp.Body, report: report, isStream: strings.HasPrefix(kind, "text/event-stream"), unread: resp.ContentLength}
	if resp.Header.Get("Content-Encoding") != "identity" {
		b.encodings = resp.Header.Values("Content-Encoding")
	}
	canHaveUsage := !cost.isLookup && (cost.request.IsAtModelEndpoint || tokenmeter.CanHaveUsage(kind))
	isCompressedPage := len(b.encodings) > 0 && !cost.hasBody
	if !canHaveUsage || isCompressedPage {
		report(outcome{model: cost.request.Model, isWhole: true})
		return
	}
	b.answer = tokenmeter.NewAnswer(cost.request, kind)
	b.answer.ReadHeader(resp.Header)
	resp.Body = b
}

func (b *meteredBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.answer == nil {
		return n, err
	}
	if len(b.encodings) > 0 {
		b.compressed = append(b.compressed, p[:n]...)
	} else {
		_, _ = b.answer.Write(p[:n])
		b.lacksCredit = b.lacksCredit || (b.isStream && eventsSayNoCredit(p[:n]))
	}
	b.unread -= int64(n)
	switch {
	case errors.Is(err, io.EOF), b.unread == 0, b.answer.IsOver():
		b.reportOutcome(true)
	case len(b.compressed) > maxBufferedBody:
		b.reportOutcome(false)
	}
	return n, err
}

func (b *meteredBody) Close() error {
	b.mu.Lock()
	if b.answer != nil {
		b.reportOutcome(false)
	}
	b.mu.Unlock()
	return b.ReadCloser.Close()
}

func (b *meteredBody) reportOutcome(isWhole bool) {
	if len(b.encodings) > 0 {
		plain, err := decompress(bytes.NewReader(b.compressed), b.encodings)
		if err == nil {
			_, err = io.CopyN(b.answer, plain, maxDecompressedAnswer)
		}
		isWhole = (isWhole && errors.Is(err, io.EOF)) || b.answer.IsOver()
	}
	o := outcome{model: b.answer.Model(), isWhole: isWhole, isDocument: !b.isStream, lacksCredit: b.lacksCredit}
	o.usage, o.isEstimated = b.answer.Usage()
	b.answer = nil
	b.compressed = nil
	b.report(o)
}
