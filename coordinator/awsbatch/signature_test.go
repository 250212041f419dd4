// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// Requests that botocore has signed with the secret "secret", and that the Go SDK would sign differently.
const (
	signedUntag = "DELETE /v1/tags/arn%3Aaws%3Ajob%2Fx?tagKeys=a0&tagKeys=a%3Ab&tagKeys=x%20y HTTP/1.1\r\nHost: h:1\r\nX-Amz-Date: 20260102T030405Z\r\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=KEY/20260102/us-east-1/batch/aws4_request, SignedHeaders=host;x-amz-date, " +
		"Signature=9f45f19aa195394e08637bec95bf660f8f1aa778bdb6404bead59e40649d3569\r\n\r\n"
	// It has the headers that the SDK for Java 1 signs.
	signedList = "POST /v1/listjobs HTTP/1.1\r\nHost: h:1\r\nX-Amz-Date: 20260102T030405Z\r\nUser-Agent: aws-sdk-java/1.12  (two   spaces)\r\nContent-Length: 0\r\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=KEY/20260102/us-east-1/batch/aws4_request, SignedHeaders=content-length;host;user-agent;x-amz-date, " +
		"Signature=a895fcfc72052044d4cc996175662f74aad2065bf4bee74f0a1fef3b00839964\r\n\r\n"
)

var signedAt = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// verifyRaw returns the text of the refusal, or "".
func verifyRaw(raw, secret string, now time.Time) string {
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(raw)))
	if err != nil {
		return err.Error()
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err.Error()
	}
	s, refusal := parseSignature(r)
	if refusal == nil {
		refusal = s.verify(r, body, s.signingKey(secret), now)
	}
	if refusal != nil {
		return refusal.Message
	}
	return ""
}

func TestSignatureCoversTheRequest(t *testing.T) {
	t.Parallel()
	const mismatch = "does not match the signature"
	for _, tt := range []struct{ name, raw, old, new, want string }{
		{"query sorted after encoding", signedUntag, "", "", ""},
		{"empty body with a length", signedList, "", "", ""},
		{"space as a plus", signedUntag, "x%20y", "x+y", ""},
		{"header that is not signed", signedList, "Host:", "Via: proxy\r\nHost:", ""},
		{"method", signedUntag, "DELETE", "GET", mismatch},
		{"path", signedUntag, "%2Fx", "%2Fy", mismatch},
		{"query", signedUntag, "a0", "a1", mismatch},
		{"host", signedUntag, "h:1", "h:2", mismatch},
		{"signed header", signedList, "1.12", "1.13", mismatch},
		{"time", signedList, "030405Z", "030406Z", mismatch},
		{"region", signedList, "us-east-1", "us-east-2", mismatch},
		{"body", signedUntag, "\r\n\r\n", "\r\nContent-Length: 2\r\n\r\n{}", mismatch},
		{"day of the scope", signedList, "KEY/20260102", "KEY/20260101", "Date in Credential scope"},
		{"no date", signedUntag, "X-Amz-Date:", "X-Other:", "requires existence of"},
		{"host is not signed", signedUntag, "=host;", "=", "'Host'"},
		{"target is not signed", signedList, "Host:", "X-Amz-Target: T\r\nHost:", "'X-Amz-Target'"},
		{"header signed twice", signedUntag, "=host;", "=host;host;", "twice"},
		{"no signature", signedUntag, "Signature=", "S=", "requires"},
		{"colon in the region", signedUntag, "us-east-1", "a:b", "Credential must have"},
		{"other scheme", signedUntag, "AWS4-HMAC-SHA256", "Bearer", "Unsupported"},
	} {
		got := verifyRaw(strings.Replace(tt.raw, tt.old, tt.new, 1), "secret", signedAt)
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestSignatureAllowsFiveMinutesOfSkew(t *testing.T) {
	t.Parallel()
	for skew, want := range map[time.Duration]string{
		-maxClockSkew: "", maxClockSkew: "",
		maxClockSkew + time.Second:  "Signature expired: 20260102T030405Z is now earlier than 20260102T030406Z (20260102T030906Z - 5 min.)",
		-maxClockSkew - time.Second: "Signature not yet current: 20260102T030405Z is still later than 20260102T030404Z (20260102T025904Z + 5 min.)",
	} {
		if got := verifyRaw(signedList, "secret", signedAt.Add(skew)); got != want {
			t.Errorf("%v later: got %q, want %q", skew, got, want)
		}
	}
}

func FuzzSignature(f *testing.F) {
	f.Add(signedUntag)
	f.Add(signedList)
	f.Fuzz(func(t *testing.T, raw string) {
		if verifyRaw(raw, "another secret", signedAt) == "" {
			t.Error("it was accepted")
		}
	})
}
