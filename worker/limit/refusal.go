// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// statusOverloaded is the status of Anthropic's API when it is overloaded.
const statusOverloaded = 529

// secondaryPause is the pause that GitHub asks for after a secondary rate limit, if the response names
// none.
const secondaryPause = time.Minute

// throttledCodeRE matches the error codes of APIs that throttle with another status than 429, as Google's and Amazon's do.
var throttledCodeRE = lazyregexp.New(`(?i)(?:"(?:reason|_*type|code|error_?(?:code|name)?)"\s*:\s*"|<Code>)(?:[\w.]+#)?` +
	`(?:(?:user)?rate_?limit(?:ed|_?exceeded)?|request_?limit_?exceeded|throttl(?:ed|ing|e_violation)|too_?many_?requests|slowdown)(?:exception)?["<]`)

// parseRefusal reports whether a response means that the request was throttled and not served, and
// returns the pause that it asks for; 0: none.
func parseRefusal(resp *http.Response, now time.Time) (refused bool, hold time.Duration) {
	switch resp.StatusCode {
	case http.StatusOK:
		if refused, hold = graphQLRefusal(resp); !refused || hold > 0 {
			return refused, hold
		}
	case http.StatusTooManyRequests, statusOverloaded:
		refused = true
	case http.StatusBadRequest:
		if !throttledCodeRE.Match(peekData(resp)) {
			return false, 0 // even if it has used up the quota
		}
	case http.StatusServiceUnavailable, http.StatusForbidden: // throttling only if the headers or the body say so
	default:
		return false, 0
	}
	hold, found := holdFromHeaders(resp.Header, resp.StatusCode == http.StatusTooManyRequests, now)
	if hold > 0 {
		return true, hold
	}
	text := peekData(resp)
	if bytes.Contains(text, []byte("secondary rate limit")) {
		return true, secondaryPause
	}
	if refused = refused || found || throttledCodeRE.Match(text); refused {
		hold = bodyHold(text)
	}
	return refused, hold
}

// shouldRetry returns the server's explicit advice on retrying, whatever the status: "true", "false" or
// "".
func shouldRetry(h http.Header) string {
	return cmp.Or(h.Get("X-Should-Retry"), h.Get("Stripe-Should-Retry")) // the first is OpenAI's and Anthropic's
}

// holdFromHeaders returns the pause that the headers of a refusal ask for. Retry-After and its
// variants go before the reset times of quotas. A reset time without a header for what remains counts
// only if the request was throttled.
func holdFromHeaders(h http.Header, throttled bool, now time.Time) (hold time.Duration, found bool) {
	now = serverTime(h, now)
	for _, name := range []string{"Retry-After-Ms", "X-Ms-Retry-After-Ms"} { // OpenAI, Azure: more exact than Retry-After
		if n, err := strconv.ParseFloat(strings.TrimSpace(h.Get(name)), 64); err == nil {
			if d, ok := holdOf(n, time.Millisecond, now); ok {
				hold, found = max(hold, d), true
			}
		}
	}
	if hold > 0 {
		return hold, true
	}
	for _, name := range []string{"Retry-After", "X-Retry-After", "X-Ratelimit-Retry-After"} {
		for _, text := range h.Values(name) {
			if d, ok := parseHold(text, now); ok {
				hold, found = max(hold, d), true
			}
		}
	}
	if hold > 0 {
		return hold, true
	}
	hold, exhausted := resetOf(h, throttled, now)
	return hold, found || exhausted
}

// serverTime is now by the clock of the server, to which its dates refer. Its Date header has whole
// seconds only, so our clock is used where the two agree.
func serverTime(h http.Header, now time.Time) time.Time {
	at, err := http.ParseTime(h.Get("Date"))
	if err != nil || at.Sub(now).Abs() <= 2*time.Second {
		return now
	}
	return at
}

// resetOf returns how long it takes until all exhausted quotas are reset. Their headers come in pairs
// under many names, such as X-RateLimit-Remaining-Tokens and X-RateLimit-Reset-Tokens, with or without
// X-, a vendor's prefix or a dash in RateLimit; or as one field, see fieldReset.
func resetOf(h http.Header, throttled bool, now time.Time) (hold time.Duration, exhausted bool) {
	for name := range h {
		lower := strings.ToLower(name)
		if !strings.Contains(lower, "ratelimit") && !strings.Contains(lower, "rate-limit") {
			continue
		}
		reset := lower
		switch {
		case strings.Contains(lower, "remaining"):
			if !isExhausted(h.Get(name)) {
				continue
			}
			reset = strings.Replace(lower, "remaining", "reset", 1)
			exhausted = true
		case !throttled || !strings.Contains(lower, "reset") || h.Get(strings.Replace(strings.TrimSuffix(lower, "-after"), "reset", "remaining", 1)) != "":
			continue
		}
		for _, name := range []string{reset + "-after", reset, "ratelimit-reset"} { // the first is Discord's, in seconds
			if d, ok := parseHold(h.Get(name), now); ok {
				hold, exhausted = max(hold, d), true
				break
			}
		}
	}
	for _, text := range h.Values("Ratelimit") {
		if d, none := fieldReset(text, now); none {
			hold, exhausted = max(hold, d), true
		}
	}
	return hold, exhausted
}

// isExhausted reports whether a header says that nothing remains: "0", and "0.0" of some.
func isExhausted(text string) bool {
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return err == nil && n >= 0 && n < 1
}

// fieldReset reads the RateLimit field of the IETF's drafts, with one policy or several:
//
//	limit=100, remaining=0, reset=50
//	"burst";r=0;t=5, "daily";r=812;t=40210
func fieldReset(text string, now time.Time) (hold time.Duration, none bool) {
	empty := false
	for item := range strings.FieldsFuncSeq(text, func(c rune) bool { return c == ',' || c == ';' }) {
		key, value, pair := strings.Cut(strings.TrimSpace(item), "=")
		switch {
		case !pair || key == "limit":
			empty = false // the next policy begins
		case key == "remaining" || key == "r":
			empty = isExhausted(value)
			none = none || empty
		case empty && (key == "reset" || key == "t"):
			if d, ok := parseHold(value, now); ok {
				hold = max(hold, d)
			}
		}
	}
	return hold, none
}

// maxRefusalBytes is how much of a refusal's body is inspected.
const maxRefusalBytes = 64 << 10

var retryDelayRE = lazyregexp.New(`"(?:retryDelay|retry_after)"\s*:\s*"?([0-9.]+)s?"?`)

// bodyHold finds the pause where the headers have none: Google's APIs say it in the body,
// {"error": {"details": [{"@type": "…/google.rpc.RetryInfo", "retryDelay": "34s"}]}}.
func bodyHold(text []byte) time.Duration {
	m := retryDelayRE.FindSubmatch(text)
	if m == nil {
		return 0
	}
	n, err := strconv.ParseFloat(string(m[1]), 64)
	if err != nil || n >= minUnixTime {
		return 0
	}
	d, _ := holdOf(n, time.Second, time.Time{})
	return d
}

// errorReadTimeout bounds the wait for the body of an error, which may say that it is a refusal.
const errorReadTimeout = 10 * time.Second

// peekData returns the decompressed beginning of a response in JSON or XML, without consuming the body.
func peekData(resp *http.Response) []byte {
	if kind := resp.Header.Get("Content-Type"); resp.Body == nil || !strings.Contains(kind, "json") && !xmlTypeRE.MatchString(kind) {
		return nil
	}
	if resp.StatusCode != http.StatusOK {
		defer closeBodyAfter(resp.Body, errorReadTimeout).Stop()
	}
	return peekText(resp)
}

// peekText is peekData for any type of content.
func peekText(resp *http.Response) []byte {
	r, err := decompress(peekBody(resp), resp.Header.Values("Content-Encoding"))
	if err != nil {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(r, maxRefusalBytes)) // a truncated body is expected
	return text
}

// refusalReadTimeout bounds how long the body of a refusal may delay the pause of the cluster.
const refusalReadTimeout = 2 * time.Second

// describeRefusal returns the status of a response and the server's own words.
func describeRefusal(resp *http.Response) string {
	defer closeBodyAfter(resp.Body, refusalReadTimeout).Stop()
	return formatReason(resp.Status, hideCredentials(string(peekText(resp)), resp.Request))
}
