// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func requestWithHeaders(path string, headers ...string) *http.Request {
	req := httptest.NewRequest(http.MethodGet, "http://example.com"+path, nil)
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		req.Header.Add(name, value)
	}
	return req
}

func TestNamesOfCredentials(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		matches func(string) bool
		names   string
		want    bool
	}{
		{isCredentialHeader, "Authorization Cookie x-api-key api-key X-Goog-Api-Key PRIVATE-TOKEN X-Vault-Token Ocp-Apim-Subscription-Key", true},
		{isCredentialHeader, "Accept Idempotency-Key Sec-WebSocket-Key X-Page-Token X-Continuation-Token X-Author", false},
		{isCredentialParameter, "key token api_key apiKey access_token client_secret X-Amz-Signature", true},
		{isCredentialParameter, "q pageToken next_token continuation-token resumptionToken cursor sort_key author max_tokens", false},
	} {
		for name := range strings.FieldsSeq(tt.names) {
			if tt.matches(name) != tt.want {
				t.Errorf("%s: want %t", name, tt.want)
			}
		}
	}
}

func TestDigestsOfCredentials(t *testing.T) {
	t.Parallel()
	first := requestWithHeaders("/a?key=1", "Authorization: a")
	for name, tt := range map[string]struct {
		other           *http.Request
		same, sameQuota bool
	}{
		"next page":            {requestWithHeaders("/b?pageToken=2&key=%31", "Authorization: a", "Proxy-Authorization: b"), true, true},
		"other parameter":      {requestWithHeaders("/a?key=1;%", "Authorization: a"), false, false},
		"other header":         {requestWithHeaders("/a?key=1", "Authorization: b"), false, false},
		"cookie and signature": {requestWithHeaders("/a?key=1&sig=7", "Authorization: a", "Cookie: c=d"), false, true},
	} {
		if (credentialOf(first) == credentialOf(tt.other)) != tt.same || (quotaOwnerOf(first) == quotaOwnerOf(tt.other)) != tt.sameQuota {
			t.Errorf("%s: want same %t, same quota %t", name, tt.same, tt.sameQuota)
		}
	}
	if got := credentialOf(requestWithHeaders("/a?q=1")); got != "" {
		t.Errorf("a request without credentials has %q", got)
	}
}

func TestQuotedCredentialsAreHidden(t *testing.T) {
	t.Parallel()
	req := requestWithHeaders("/?key=made%2Fup-1", "Authorization: Bearer made-up-2")
	if got := hideCredentials("Bearer made-up-2 at /?key=made%2Fup-1", req); got != "Bearer *** at /?key=***" {
		t.Error(got)
	}
}

func TestResourcesAreGuessedFromPaths(t *testing.T) {
	t.Parallel()
	var g resourceGuesser
	for _, seen := range [][2]string{{"/search/code", "code_search"}, {"/search/issues", "search"}, {"/repos/a/b", "core"}, {"/odd", "\xff"}} {
		g.learn(requestWithHeaders("/api/v3"+seen[0]), &http.Response{Header: http.Header{"X-Ratelimit-Resource": {seen[1]}}})
	}
	for path, want := range map[string]string{"/search/code": "code_search", "/search/users": "search", "/repos/c/d": "core", "/users": "", "/odd": "", "": ""} {
		if got := g.guessScope(requestWithHeaders("/api/v3" + path)).GetResource(); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
	for remaining, want := range map[string]string{"": "core", "0": "core", "12": ""} {
		if got := refusedResourceOf(&http.Response{Header: http.Header{"X-Ratelimit-Resource": {"core"}, "X-Ratelimit-Remaining": {remaining}}}); got != want {
			t.Errorf("with %q remaining, a refusal pauses %q", remaining, got)
		}
	}
}
