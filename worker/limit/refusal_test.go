// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestRefusal(t *testing.T) {
	t.Parallel()
	now := time.Unix(1.7e9, 0).UTC()
	date := func(d time.Duration) string { return now.Add(d).Format(http.TimeFormat) }
	for _, tt := range []struct {
		name    string
		status  int
		header  map[string]string
		refused bool
		hold    time.Duration
	}{
		{"no word", 429, nil, true, 0},
		{"seconds", 429, map[string]string{"Retry-After": "30"}, true, 30 * time.Second},
		{"parts of a second", 429, map[string]string{"Retry-After": "1", "Retry-After-Ms": "412"}, true, 412 * time.Millisecond},
		{"date", 429, map[string]string{"Retry-After": date(time.Minute)}, true, time.Minute},
		{"date by a clock that is ahead", 429, map[string]string{"Retry-After": date(time.Hour + time.Minute), "Date": date(time.Hour)}, true, time.Minute},
		{"past date", 429, map[string]string{"Retry-After": date(-time.Minute)}, true, 0},
		{"nonsense", 429, map[string]string{"Retry-After": "soon"}, true, 0},
		{"for ever", 429, map[string]string{"Retry-After": "1e300"}, true, 0},
		{"tokens are used up", 429, map[string]string{
			"X-Ratelimit-Remaining-Requests": "5", "X-Ratelimit-Reset-Requests": "8m",
			"X-Ratelimit-Remaining-Tokens": "0", "X-Ratelimit-Reset-Tokens": "6m0s",
		}, true, 6 * time.Minute},
		{"reset at a time", 403, map[string]string{"X-Ratelimit-Remaining": "0", "X-Ratelimit-Reset": "1700000090"}, true, 90 * time.Second},
		{"forbidden", 403, map[string]string{"X-Ratelimit-Remaining": "7", "X-Ratelimit-Reset": "1700000090"}, false, 0},
		{"busy", 503, map[string]string{"Retry-After": "5"}, true, 5 * time.Second},
		{"broken", 503, nil, false, 0},
		{"the last one", 200, map[string]string{"X-Ratelimit-Remaining": "0", "X-Ratelimit-Reset": "3"}, false, 0},
	} {
		h := http.Header{}
		for k, v := range tt.header {
			h.Set(k, v)
		}
		refused, hold := parseRefusal(&http.Response{StatusCode: tt.status, Header: h}, now)
		if refused != tt.refused || refused && hold != tt.hold {
			t.Errorf("%s: %t %s, want %t %s", tt.name, refused, hold, tt.refused, tt.hold)
		}
	}
}

// TestParseHold has the forms in which servers write a pause.
func TestParseHold(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 1, 12, 0, 0, 500e6, time.UTC)
	for _, tt := range []struct {
		text string
		want time.Duration // below 0: it is none
	}{
		{"30", 30 * time.Second},
		{" 2.0 ", 2 * time.Second},
		{"0.25", 250 * time.Millisecond},
		{`"30"`, 30 * time.Second},
		{"0", 0},
		{"1s", time.Second},
		{"6m0s", 6 * time.Minute},
		{"20ms", 20 * time.Millisecond},
		{"7.66s", 7660 * time.Millisecond},
		{"1d2h", maxHold},
		{"90 seconds", 90 * time.Second},
		{"Sun, 01 Mar 2026 12:00:02 GMT", 1500 * time.Millisecond},
		{"Sunday, 01-Mar-26 12:00:02 GMT", 1500 * time.Millisecond},
		{"Sun Mar  1 12:00:02 2026", 1500 * time.Millisecond},
		{"2026-03-01T12:00:02Z", 1500 * time.Millisecond},
		{"2026-03-01T13:00:02.5+01:00", 2 * time.Second},
		{"2026-03-01T12:01Z", 59500 * time.Millisecond},
		{"2026-03-01 12:00:02 UTC", 1500 * time.Millisecond},
		{"2026-03-01 13:00:02 +0100 CET", 1500 * time.Millisecond},
		{"Sun, 01 Mar 2026 12:00:02 UTC", 1500 * time.Millisecond},
		{"Sun, 1 Mar 2026 12:00:02 GMT", 1500 * time.Millisecond},
		{"Sun Mar 01 2026 13:00:02 GMT+0100 (Central European Standard Time)", 1500 * time.Millisecond},
		{"1772366402", 1500 * time.Millisecond},
		{"1772366402.5", 2 * time.Second},
		{"1772366402500", 2 * time.Second},
		{"1772366402500000", 2 * time.Second},
		{"1772366402500000000", 2 * time.Second},
		{"1772366300", 0},
		{"Sun, 01 Mar 2026 11:00:00 GMT", 0}, // it has passed
		{"5, 7", 7 * time.Second},
		{"2592000", maxHold}, // a month
		{"", -1},
		{"soon", -1},
		{"-1", -1},
		{"-5s", -1},
		{"NaN", -1},
		{"Inf", -1},
		{"1e300", -1},
		{"99999999", -1},
		{"4102444800", -1},
		{"9999-12-31T23:59:59Z", -1},
		{"5 apples", -1},
		{",", -1},
	} {
		got, ok := parseHold(tt.text, now)
		if ok != (tt.want >= 0) || ok && (got-tt.want).Abs() > time.Millisecond {
			t.Errorf("%q: %s %t, want %s", tt.text, got, ok, tt.want)
		}
	}
}

// TestRefusalsOfServers has headers as they are sent by who is asked most.
func TestRefusalsOfServers(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	const forbidden = 403
	for _, tt := range []struct {
		name    string
		status  int
		header  string
		body    string
		refused bool
		hold    time.Duration
	}{
		{"OpenAI", 429, "retry-after-ms: 618|retry-after: 1|x-ratelimit-remaining-requests: 59|x-ratelimit-reset-requests: 1s|x-ratelimit-remaining-tokens: 0|x-ratelimit-reset-tokens: 6m0s", "", true, 618 * time.Millisecond},
		{"OpenAI, sparing", 429, "x-ratelimit-limit-requests: 60|x-ratelimit-limit-tokens: 150000|x-ratelimit-remaining-requests: 0|x-ratelimit-remaining-tokens: 149984|x-ratelimit-reset-requests: 8.64s|x-ratelimit-reset-tokens: 6ms", "", true, 8640 * time.Millisecond},
		{"OpenAI, without Retry-After", 429, "x-ratelimit-remaining-requests: 59|x-ratelimit-reset-requests: 1s|x-ratelimit-remaining-tokens: 0|x-ratelimit-reset-tokens: 20ms", "", true, 20 * time.Millisecond},
		{"Azure", 429, "x-ms-retry-after-ms: 1500|retry-after: 2", "", true, 1500 * time.Millisecond},
		{"Anthropic", 429, "anthropic-ratelimit-requests-remaining: 49|anthropic-ratelimit-requests-reset: 2026-03-01T13:00:00Z|anthropic-ratelimit-input-tokens-remaining: 0|anthropic-ratelimit-input-tokens-reset: 2026-03-01T12:00:41Z", "", true, 41 * time.Second},
		{"Anthropic, with Retry-After", 429, "retry-after: 12|anthropic-ratelimit-output-tokens-limit: 8000|anthropic-ratelimit-output-tokens-remaining: 0|anthropic-ratelimit-output-tokens-reset: 2026-03-01T12:01:00Z", "", true, 12 * time.Second},
		{"Azure, which does not know", 429, "x-ratelimit-limit-tokens: -1|x-ratelimit-remaining-tokens: -1|x-ratelimit-reset-tokens: 0", "", true, 0},
		{"Anthropic, overloaded", 529, "", "", true, 0},
		{"GitHub, primary", forbidden, "x-ratelimit-limit: 5000|x-ratelimit-remaining: 0|x-ratelimit-reset: 1772368200|x-ratelimit-resource: core", "", true, 30 * time.Minute},
		{"GitHub, secondary", forbidden, "retry-after: 60|x-ratelimit-remaining: 4999|x-ratelimit-reset: 1772368200", "", true, time.Minute},
		{"GitHub, secondary, without a time", forbidden, "Content-Type: application/json; charset=utf-8|x-ratelimit-remaining: 4999|x-ratelimit-reset: 1772368200", `{"message": "You have exceeded a secondary rate limit."}`, true, time.Minute},
		{"GitHub, GraphQL", 200, "Content-Type: application/json; charset=utf-8|x-ratelimit-remaining: 0|x-ratelimit-reset: 1772366700", `{"errors": [{"type": "RATE_LIMITED"}]}`, true, 5 * time.Minute},
		{"GitHub, GraphQL, the last one", 200, "Content-Type: application/json; charset=utf-8|x-ratelimit-remaining: 0|x-ratelimit-reset: 1772366700", `{"data": {}}`, false, 0},
		{"GitHub, no access", forbidden, "x-ratelimit-remaining: 4999|x-ratelimit-reset: 1772368200", "", false, 0},
		{"Reddit", 429, "x-ratelimit-used: 996|x-ratelimit-remaining: 0.0|x-ratelimit-reset: 123", "", true, 123 * time.Second},
		{"Shopify", 429, "X-Shopify-Shop-Api-Call-Limit: 40/40|Retry-After: 2.0", "", true, 2 * time.Second},
		{"Shopify, GraphQL", 200, "Content-Type: application/json", `{"errors": [{"message": "Throttled", "extensions": {"code": "THROTTLED"}}], "extensions": {"cost": {"requestedQueryCost": 752, "actualQueryCost": null, "throttleStatus": {"maximumAvailable": 1000.0, "currentlyAvailable": 652, "restoreRate": 50.0}}}}`, true, 2 * time.Second},
		{"Stripe", 429, "Stripe-Rate-Limited-Reason: global-rate|Content-Type: application/json", `{"error": {"code": "rate_limit"}}`, true, 0},
		{"Hugging Face", 429, `RateLimit: "api";r=0;t=55|RateLimit-Policy: "fixed window";"api";q=500;w=300`, "", true, 55 * time.Second},
		{"MailerLite", 429, "X-RateLimit-Limit: 60|X-RateLimit-Remaining: 0|X-RateLimit-Reset: 2026-03-01 12:01:00|X-RateLimit-Retry-After: 20", "", true, 20 * time.Second},
		{"X", 429, "x-rate-limit-limit: 15|x-rate-limit-remaining: 0|x-rate-limit-reset: 1772366700", "", true, 5 * time.Minute},
		{"Discord", 429, "X-RateLimit-Remaining: 0|X-RateLimit-Reset: 1772366470.123|X-RateLimit-Reset-After: 64.57", "", true, 64570 * time.Millisecond},
		{"Cloudflare", 429, `ratelimit: "default";r=0;t=50|ratelimit-policy: "default";q=1200;w=300`, "", true, 50 * time.Second},
		{"several policies", 429, `RateLimit: "burst";r=0;t=5, "daily";r=812;t=40210`, "", true, 5 * time.Second},
		{"the draft before", 429, "RateLimit: limit=100, remaining=0, reset=50", "", true, 50 * time.Second},
		{"three headers", 503, "RateLimit-Limit: 100|RateLimit-Remaining: 0|RateLimit-Reset: 50", "", true, 50 * time.Second},
		{"Kong", 429, "X-RateLimit-Remaining-Minute: 0|RateLimit-Remaining: 0|RateLimit-Reset: 12", "", true, 12 * time.Second},
		{"reset alone", 429, "X-RateLimit-Reset: 7", "", true, 7 * time.Second},
		{"reset alone, of something else", 503, "X-RateLimit-Reset: 7", "", false, 0},
		{"milliseconds since 1970", 429, "X-RateLimit-Remaining: 0|X-RateLimit-Reset: 1772366401000", "", true, time.Second},
		{"reset in the past", 429, "X-RateLimit-Remaining: 0|X-RateLimit-Reset: 1772366300", "", true, 0},
		{"they disagree", 429, "Retry-After: 3|X-RateLimit-Remaining: 0|X-RateLimit-Reset: 3600", "", true, 3 * time.Second},
		{"one says nothing", 429, "Retry-After: 0|X-RateLimit-Remaining: 0|X-RateLimit-Reset: 9", "", true, 9 * time.Second},
		{"one cannot be meant", 429, "Retry-After: 99999999999999999999|X-RateLimit-Remaining: 0|X-RateLimit-Reset: 9", "", true, 9 * time.Second},
		{"Google", 429, "Content-Type: application/json; charset=UTF-8", `{"error": {"code": 429, "details": [{"@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": "34.07s"}]}}`, true, 34070 * time.Millisecond},
		{"Google, compressed", 429, "Content-Type: application/json|Content-Encoding: gzip", pack(t, "gzip", `{"error": {"details": [{"retryDelay": "34s"}]}}`), true, 34 * time.Second},
		{"nginx", 503, "Server: nginx", "busy", false, 0},
		{"nginx, as it should", 429, "Server: nginx", "busy", true, 0},
	} {
		h := http.Header{}
		for line := range strings.SplitSeq(tt.header, "|") {
			k, v, _ := strings.Cut(line, ": ")
			h.Add(k, v)
		}
		resp := &http.Response{
			StatusCode: tt.status, Header: h, Body: io.NopCloser(strings.NewReader(tt.body)),
			Request: httptest.NewRequest(http.MethodPost, "/graphql", nil),
		}
		refused, hold := parseRefusal(resp, now)
		if refused != tt.refused || (hold-tt.hold).Abs() > time.Millisecond {
			t.Errorf("%s: %t %s, want %t %s", tt.name, refused, hold, tt.refused, tt.hold)
		}
		if b, err := io.ReadAll(resp.Body); err != nil || string(b) != tt.body {
			t.Errorf("%s: the task gets %q, %v", tt.name, b, err)
		}
	}
}

func TestRefusalByErrorCode(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		status     int
		kind, body string
		want       bool
	}{
		{403, "json", `{"error": {"errors": [{"reason": "userRateLimitExceeded"}]}}`, true},
		{400, "x-amz-json-1.1", `{"__type":"a.b#ThrottlingException"}`, true},
		{503, "xml", `<Error><Code>SlowDown</Code></Error>`, true},
		{200, "json", `{"errors":[{"type":"RATE_LIMIT"}]}`, true},
		{200, "json", `{"data":{"type":"RATE_LIMIT"}}`, false},
		{400, "json", `{"code":"rate_limit_invalid","field":"rate_limit"}`, false},
		{403, "json", `{"reason":"forbidden"}`, false},
	} {
		resp := &http.Response{
			StatusCode: tt.status, Header: http.Header{"Content-Type": {"application/" + tt.kind}},
			Request: httptest.NewRequest(http.MethodPost, "/graphql", nil), Body: io.NopCloser(strings.NewReader(tt.body)),
		}
		refused, _ := parseRefusal(resp, time.Now())
		if body, _ := io.ReadAll(resp.Body); refused != tt.want || string(body) != tt.body {
			t.Errorf("%+v: %t, %s", tt, refused, body)
		}
	}
}
