// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/volley-batch/volley/internal/text"
)

const (
	signingAlgorithm = "AWS4-HMAC-SHA256"
	amzDateLayout    = "20060102T150405Z"
	// maxClockSkew is also how long somebody who has seen a request can repeat it.
	maxClockSkew = 5 * time.Minute
)

// The codes of AWS for a request that is not authenticated. See queryCodes for those of STS.
const (
	codeMissingToken        = "MissingAuthenticationTokenException"
	codeIncompleteSignature = "IncompleteSignatureException"
	codeInvalidSignature    = "InvalidSignatureException"
	codeUnrecognizedClient  = "UnrecognizedClientException"
)

func forbidden(code, format string, args ...any) *Error {
	return &Error{Status: http.StatusForbidden, Code: code, Message: fmt.Sprintf(format, args...)}
}

// signature is the Signature Version 4 of a request.
//
// It is not verified by signing again with the Go SDK, whose signer cannot reproduce what other SDKs send: a
// signed Content-Length of 0, and a query that is sorted after encoding.
type signature struct {
	credentialScope
	signedHeaders []string
	value         string
}

// credentialScope says with which key a request is signed.
type credentialScope struct{ keyID, day, region, service string }

// clone returns a copy that does not keep the request's header in memory.
func (c credentialScope) clone() credentialScope {
	return credentialScope{strings.Clone(c.keyID), strings.Clone(c.day), strings.Clone(c.region), strings.Clone(c.service)}
}

// signingKey derives the key that signs requests in this scope.
func (c credentialScope) signingKey(secret string) []byte {
	key := []byte("AWS4" + secret)
	for _, part := range []string{c.day, c.region, c.service, "aws4_request"} {
		key = hmacSHA256(key, part)
	}
	return key
}

// parseSignature reads the Authorization header. With an error, the service is set if it is known.
func parseSignature(r *http.Request) (s signature, _ *Error) {
	header := r.Header.Get("Authorization")
	if header == "" {
		if s.parseCredential(r.URL.Query().Get("X-Amz-Credential")) {
			return s, forbidden(codeIncompleteSignature, "Volley does not accept presigned URLs: sign the request in its Authorization header.")
		}
		return s, forbidden(codeMissingToken, "Missing Authentication Token")
	}
	fields, ok := strings.CutPrefix(header, signingAlgorithm+" ")
	if !ok {
		return s, forbidden(codeIncompleteSignature, "Unsupported authorization scheme: Volley accepts %s.", signingAlgorithm)
	}
	for field := range strings.SplitSeq(fields, ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(field), "="); name {
		case "Credential":
			if !s.parseCredential(value) {
				return s, forbidden(codeIncompleteSignature, "Credential must have exactly 5 slash-delimited elements, e.g. keyid/date/region/service/term, got %q", text.Clip(value, 200))
			}
		case "SignedHeaders":
			s.signedHeaders = strings.Split(value, ";")
		case "Signature":
			s.value = value
		}
	}
	switch {
	case s.keyID == "" || s.signedHeaders == nil || s.value == "":
		return s, forbidden(codeIncompleteSignature, "Authorization header requires 'Credential', 'SignedHeaders' and 'Signature' parameters.")
	case !slices.Contains(s.signedHeaders, "host"):
		return s, forbidden(codeIncompleteSignature, "'Host' or ':authority' must be a 'SignedHeader' in the AWS Authorization.")
	case r.Header.Get("X-Amz-Target") != "" && !slices.Contains(s.signedHeaders, "x-amz-target"): // it names the operation
		return s, forbidden(codeIncompleteSignature, "'X-Amz-Target' must be a 'SignedHeader' in the AWS Authorization.")
	case len(slices.Compact(slices.Sorted(slices.Values(s.signedHeaders)))) < len(s.signedHeaders): // each would be hashed again
		return s, forbidden(codeIncompleteSignature, "'SignedHeaders' names a header twice.")
	}
	return s, nil
}

// parseCredential reads KEY/DAY/REGION/SERVICE/aws4_request.
func (s *signature) parseCredential(credential string) bool {
	p := strings.SplitN(credential, "/", 5)
	isDigit := func(c rune) bool { return c >= '0' && c <= '9' }
	ofService := func(c rune) bool { return isDigit(c) || c >= 'a' && c <= 'z' || c == '-' }
	ok := len(p) == 5 && p[4] == "aws4_request" &&
		consistsOf(p[0], 1, 128, func(c rune) bool { return c > ' ' && c <= '~' }) && consistsOf(p[1], 8, 8, isDigit) &&
		consistsOf(p[2], 1, 64, func(c rune) bool { return ofService(c) || c >= 'A' && c <= 'Z' || c == '_' }) && consistsOf(p[3], 1, 64, ofService)
	if ok {
		s.credentialScope = credentialScope{p[0], p[1], p[2], p[3]}
	}
	return ok
}

// consistsOf reports whether s has from least to most bytes, and only allowed characters.
func consistsOf(s string, least, most int, allowed func(rune) bool) bool {
	return len(s) >= least && len(s) <= most && !strings.ContainsFunc(s, func(c rune) bool { return !allowed(c) })
}

// checkDate returns when the request was signed, if that is close to now. SDKs know these texts, and try again
// with the time of the response's Date header.
func (s *signature) checkDate(r *http.Request, now time.Time) (time.Time, *Error) {
	at, err := time.Parse(amzDateLayout, cmp.Or(r.Header.Get("X-Amz-Date"), r.Header.Get("Date")))
	if err != nil && r.Header.Get("X-Amz-Date") == "" {
		at, err = http.ParseTime(r.Header.Get("Date"))
	}
	stamp := func(t time.Time) string { return t.UTC().Format(amzDateLayout) }
	switch {
	case err != nil:
		return at, forbidden(codeIncompleteSignature, "Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' header, in ISO-8601 'basic format'.")
	case at.Before(now.Add(-maxClockSkew)):
		return at, forbidden(codeInvalidSignature, "Signature expired: %s is now earlier than %s (%s - 5 min.)", stamp(at), stamp(now.Add(-maxClockSkew)), stamp(now))
	case at.After(now.Add(maxClockSkew)):
		return at, forbidden(codeInvalidSignature, "Signature not yet current: %s is still later than %s (%s + 5 min.)", stamp(at), stamp(now.Add(maxClockSkew)), stamp(now))
	case !strings.HasPrefix(stamp(at), s.day):
		return at, forbidden(codeInvalidSignature, "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date from HTTP.")
	}
	return at, nil
}

// verify checks that the request, with its body, was signed with the signing key at about this time.
func (s *signature) verify(r *http.Request, body, key []byte, now time.Time) *Error {
	at, err := s.checkDate(r, now)
	if err != nil {
		return err
	}
	toSign := signingAlgorithm + "\n" + at.UTC().Format(amzDateLayout) + "\n" + s.day + "/" + s.region + "/" + s.service + "/aws4_request\n"
	end := "\n" + strings.Join(s.signedHeaders, ";") + "\n" + hexSHA256(body)
	// A reverse proxy says what the client has called it. Believing that is safe: the signature must still match.
	forwardedHost, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
	for _, host := range slices.Compact([]string{r.Host, cmp.Or(forwardedHost, r.Host)}) {
		headers := s.canonicalHeaders(r, host)
		for _, path := range canonicalPaths(r) {
			for _, query := range canonicalQueries(r.URL.RawQuery) {
				request := r.Method + "\n" + path + "\n" + query + "\n" + headers + end
				if hmac.Equal([]byte(hex.EncodeToString(hmacSHA256(key, toSign+hexSHA256([]byte(request))))), []byte(s.value)) {
					return nil
				}
			}
		}
	}
	return forbidden(codeInvalidSignature, "The request signature we calculated does not match the signature you provided. "+
		"Check your AWS Secret Access Key and signing method. Consult the service documentation for details.")
}

func (s *signature) canonicalHeaders(r *http.Request, host string) string {
	var b strings.Builder
	for _, name := range s.signedHeaders {
		values := r.Header.Values(name)
		switch name {
		case "host":
			values = []string{host}
		case "transfer-encoding": // net/http moves it out of the headers
			values = r.TransferEncoding
		}
		b.WriteString(name + ":")
		for i, v := range values {
			if i > 0 {
				b.WriteByte(',')
			}
			b.WriteString(strings.Join(strings.Fields(v), " "))
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// canonicalPaths returns the path as it was sent, encoded once more; and as it was before a reverse proxy removed
// a prefix or decoded the ARN in it.
func canonicalPaths(r *http.Request) []string {
	original := r.URL.EscapedPath()
	if arn, ok := strings.CutPrefix(r.URL.Path, tagsPath); ok {
		original = tagsPath + httpbinding.EscapePath(arn, true)
	}
	original = strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/") + original
	return slices.Compact([]string{httpbinding.EscapePath(r.URL.EscapedPath(), false), httpbinding.EscapePath(original, false)})
}

// canonicalQueries returns the query sorted after encoding, as AWS specifies; and in the order in which it was
// sent, since the Go SDK sorts before encoding.
func canonicalQueries(raw string) []string {
	if raw == "" {
		return []string{""}
	}
	encode := func(s string) string {
		if decoded, err := url.QueryUnescape(s); err == nil {
			s = decoded
		}
		return httpbinding.EscapePath(s, true)
	}
	var pairs []string
	for pair := range strings.SplitSeq(raw, "&") {
		name, value, _ := strings.Cut(pair, "=")
		pairs = append(pairs, encode(name)+" "+encode(value)) // a space sorts before all that a name can have
	}
	join := func(pairs []string) string { return strings.ReplaceAll(strings.Join(pairs, "&"), " ", "=") }
	return slices.Compact([]string{join(slices.Sorted(slices.Values(pairs))), join(pairs)})
}

func hmacSHA256(key []byte, data string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(data))
	return h.Sum(nil)
}

func hexSHA256(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
