// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/volley-batch/volley/internal/sys/usage"
)

// BenchmarkPoll describes 100 children over HTTP. CPU time and allocations include those of a client that signs
// once and decodes nothing.
func BenchmarkPoll(b *testing.B) {
	for _, kind := range []string{"waiting", "ended"} {
		b.Run("children="+kind, func(b *testing.B) {
			h := newJobHarness(b)
			array, ids := h.submit(arrayOf(100)), make([]string, 100)
			for n := range ids {
				ids[n] = array + ":" + strconv.Itoa(n)
			}
			if kind == "ended" {
				h.startWorker("a")
				h.wantOutcome(array, "SUCCEEDED: ")
			}
			request := signedPoll(h.harness, describeRequest(ids...))
			conn, err := new(net.Dialer).DialContext(b.Context(), "tcp", strings.TrimPrefix(h.server.HTTPURL(), "http://"))
			if err != nil {
				b.Fatal(err)
			}
			defer conn.Close()
			answers, body := bufio.NewReader(conn), make([]byte, 1<<20)
			b.ReportAllocs()
			before := usage.Self()
			for b.Loop() {
				if _, err := conn.Write(request); err != nil {
					b.Fatal(err)
				}
				response, err := http.ReadResponse(answers, nil)
				if err != nil || response.StatusCode != http.StatusOK {
					b.Fatal(response, err)
				}
				n, err := io.ReadFull(response.Body, body[:response.ContentLength])
				if err := cmp.Or(err, response.Body.Close()); err != nil {
					b.Fatal(err)
				}
				b.SetBytes(int64(n))
			}
			after := usage.Self()
			b.ReportMetric(float64((after.User+after.System-before.User-before.System).Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}

// signedPoll returns a DescribeJobs as it goes over the wire. It is valid for five minutes.
func signedPoll(h *harness, body string) []byte {
	h.t.Helper()
	ctx := h.t.Context()
	key, err := newSDK(h, "ann", "operator").config.Credentials.Retrieve(ctx)
	if err != nil {
		h.t.Fatal(err)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, h.server.HTTPURL()+"/v1/describejobs", strings.NewReader(body))
	if err != nil {
		h.t.Fatal(err)
	}
	hash := sha256.Sum256([]byte(body))
	var wire bytes.Buffer
	if err := cmp.Or(v4.NewSigner().SignHTTP(ctx, key, request, hex.EncodeToString(hash[:]), "batch", testRegion, time.Now()), request.Write(&wire)); err != nil {
		h.t.Fatal(err)
	}
	return wire.Bytes()
}
