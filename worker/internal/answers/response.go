// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/textproto"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxAnswerBytes bounds the body of an answer, and maxRememberedGetBytes that of a GET which is only remembered.
	maxAnswerBytes        = 48 << 20
	maxRememberedGetBytes = 1 << 20
	// defaultLifetime is that of a GET whose server gives neither a lifetime nor a way to revalidate it.
	defaultLifetime = time.Hour
	// keptHeader marks a response that was not bought now.
	keptHeader = "Volley-Kept"
	// variantHeader has the digestVariant of a kept GET.
	variantHeader = "Volley-Variant"
)

var (
	// passingHeader matches what is true only at the time of a response. A client may wait for a quota that it sees used up.
	passingHeader = regexp.MustCompile(`(?i)^(date|set-cookie|retry-after.*|content-length)$|rate-?limit`)
	// routingCookie matches what a CDN or a load balancer sets on every response.
	routingCookie = regexp.MustCompile(`^\s*(__cf|_cfuvid=|AWSALB|AWSELB|ARRAffinity|GCLB=|BIGipServer)`)
)

// IsSessionCookie reports whether a cookie, given as NAME=VALUE, may say who asks.
func IsSessionCookie(cookie string) bool { return !routingCookie.MatchString(cookie) }

func hasContentType(resp *http.Response, part string) bool {
	return strings.Contains(strings.ToLower(resp.Header.Get("Content-Type")), part)
}

func isStream(resp *http.Response) bool {
	return hasContentType(resp, "event-stream") || hasContentType(resp, "ndjson")
}

// isWorthKeeping judges a response by its head.
func isWorthKeeping(r Request, resp *http.Response) bool {
	switch {
	case resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated: // 202 says that the answer comes later
		return false
	case r.Kind != Get:
		return true
	case slices.ContainsFunc(resp.Header.Values("Set-Cookie"), IsSessionCookie), resp.Header.Get("Vary") == "*":
		return false
	}
	return !hasContentType(resp, "event-stream")
}

// digestVariant identifies the headers of a request that its answer names in Vary. Cookies count for its Digest.
func digestVariant(answer, request http.Header) string {
	var values []string
	for name := range strings.SplitSeq(strings.Join(answer.Values("Vary"), ","), ",") {
		name = strings.TrimSpace(name)
		if !strings.EqualFold(name, "Cookie") {
			values = append(values, request.Get(name))
		}
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", values)))
}

// newAnswer returns an answer without its body.
func newAnswer(resp *http.Response) *volleyv1.Answer {
	passing := map[string]bool{}
	for name := range resp.Header {
		passing[name] = passingHeader.MatchString(name)
	}
	var header bytes.Buffer
	_ = resp.Header.WriteSubset(&header, passing) // a buffer has no errors
	return &volleyv1.Answer{Status: uint32(resp.StatusCode), Header: header.Bytes()}
}

func toResponse(answer *volleyv1.Answer, req *http.Request) *http.Response {
	header, _ := textproto.NewReader(bufio.NewReader(bytes.NewReader(answer.GetHeader()))).ReadMIMEHeader() // it ends with io.EOF
	header.Set("Content-Length", strconv.Itoa(len(answer.GetBody())))
	header.Set(keptHeader, "true")
	return &http.Response{
		StatusCode: int(answer.GetStatus()), Header: http.Header(header), Request: req,
		Body: io.NopCloser(bytes.NewReader(answer.GetBody())), ContentLength: int64(len(answer.GetBody())),
	}
}

// lifetimeOf returns for how long the answer to a GET is used without asking its server. guess holds if neither
// the user nor the server says it.
func lifetimeOf(h http.Header, keeping *volleyv1.AnswerKeeping, guess time.Duration) time.Duration {
	if keeping.MaxAgeMs != nil {
		return time.Duration(keeping.GetMaxAgeMs()) * time.Millisecond
	}
	control := strings.ToLower(strings.Join(h.Values("Cache-Control"), ","))
	if strings.Contains(control, "no-cache") || strings.Contains(control, "no-store") {
		return 0
	}
	for directive := range strings.SplitSeq(control, ",") {
		if text, isMaxAge := strings.CutPrefix(strings.TrimSpace(directive), "max-age="); isMaxAge {
			seconds, _ := strconv.ParseInt(text, 10, 32) // 0 if it is no number
			spent, _ := strconv.ParseInt(h.Get("Age"), 10, 32)
			return time.Duration(seconds-spent) * time.Second
		}
	}
	if expires, err := http.ParseTime(h.Get("Expires")); err == nil && time.Now().Before(expires) {
		if sent, err := http.ParseTime(h.Get("Date")); err == nil { // the server's clock may be ahead
			return expires.Sub(sent)
		}
		return math.MaxInt64
	}
	if cmp.Or(h.Get("ETag"), h.Get("Last-Modified"), h.Get("Expires")) != "" {
		return 0
	}
	return guess
}

// makeConditional asks the server for a 304 if a kept answer is still right.
func makeConditional(req *http.Request, kept http.Header) {
	if tag := kept.Get("ETag"); tag != "" {
		req.Header.Set("If-None-Match", tag)
	} else if changed := kept.Get("Last-Modified"); changed != "" {
		req.Header.Set("If-Modified-Since", changed)
	}
}

// listLocations returns the other URLs of its server that the answer to a write says it has changed (RFC 9111, 4.4).
func listLocations(target *url.URL, h http.Header) (locations []*url.URL) {
	for _, name := range []string{"Location", "Content-Location"} {
		location, err := target.Parse(h.Get(name))
		if err == nil && h.Get(name) != "" && strings.EqualFold(location.Hostname(), target.Hostname()) {
			locations = append(locations, location)
		}
	}
	return locations
}
