// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/answers"
)

// sketchRequest reads "METHOD PATH|BODY|HEADER: VALUE".
func sketchRequest(t *testing.T, sketch string) (*http.Request, []byte) {
	t.Helper()
	parts := append(strings.Split(sketch, "|"), "", "")
	method, path, _ := strings.Cut(parts[0], " ")
	req := httptest.NewRequestWithContext(t.Context(), method, "https://api.example"+path, nil)
	if name, value, hasHeader := strings.Cut(parts[2], ": "); hasHeader {
		req.Header.Set(name, value)
	}
	return req, []byte(parts[1])
}

// digestSketch takes a POST to /a for a model call.
func digestSketch(t *testing.T, sketch string) answers.Digest {
	t.Helper()
	req, body := sketchRequest(t, sketch)
	if strings.HasPrefix(sketch, "POST /a") {
		return digestRequest(req, body, answers.ModelCall)
	}
	return digestRequest(req, body, answers.NamedPath)
}

func TestOnlyReadsGetEarlierAnswers(t *testing.T) {
	t.Parallel()
	keeping := &volleyv1.AnswerKeeping{Paths: []string{"/graphql", "/v2/*/translate"}}
	for sketch, want := range map[string]answers.Kind{
		`POST /v1/chat/completions|{"model": "m", "messages": []}`: answers.ModelCall,
		`POST /v1/fine_tuning/jobs|{"model": "m"}`:                 answers.Write,
		`POST /v2/de/translate/|text=a`:                            answers.NamedPath,
		`PUT /v2/de/translate|text=a`:                              answers.Write,
		`POST /graphql|{"query": "{ search(q: \"mutation\") }"}`:   answers.NamedPath,
		`POST /graphql|{"query": "mutation { star }"}`:             answers.Write,
		`POST /graphql|{"query":"\n  mutation Star($id: ID!) {}"}`: answers.Write,
		`GET /issues`:                     answers.Get,
		`GET /issues||If-None-Match: "a"`: answers.Other,
		`GET /live||Upgrade: websocket`:   answers.Other,
	} {
		req, body := sketchRequest(t, sketch)
		if got := classifyRequest(req, &requestBody{buffered: body}, keeping); got != want {
			t.Errorf("%s is of kind %d, want %d", sketch, got, want)
		}
	}
}

func TestWhichRequestsAreTheSame(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		a, b   string
		isSame bool
	}{
		{`POST /a|{"p": 1}`, `POST /a|{"p":1}`, true},
		{`POST /a|{"p": "a b"}`, `POST /a|{"p": "ab"}`, false},
		{`POST /a?key=1||Authorization: 1`, `POST /a?key=2||X-Api-Key: 2`, true},
		{`POST /a||X-Stainless-Retry-Count: 1`, `POST /a||User-Agent: new`, true},
		{`POST /a||Anthropic-Beta: 1`, `POST /a`, false},
		{`POST /a?alt=sse`, `POST /a`, false},
		{`POST /a|--b1 x|Content-Type: multipart/form-data; boundary=b1`, `POST /a|--b2 x|Content-Type: multipart/form-data; boundary=b2`, true},
		{`GET /a||Authorization: 1`, `GET /a||Authorization: 2`, false},
		{`POST /a|{"p": 1, "q": 2}`, `POST /a|{"q": 2, "p": 1}`, true},
		{`POST /search?token=page1`, `POST /search?token=page3`, false},
		{`POST /graphql||Authorization: 1`, `POST /graphql||Authorization: 2`, false},
		{`GET /a?p=1&q=2||Cookie: __cf_bm=1; sid=1`, `GET /a?q=2&p=1||Cookie: sid=1`, true},
		{`GET /a||Cookie: sid=1`, `GET /a||Cookie: sid=2`, false},
		{`GET /a?key=1`, `GET /a?key=2`, false},
		{`GET /a||Accept-Language: de`, `GET /a`, false},
	} {
		if isSame := digestSketch(t, tc.a) == digestSketch(t, tc.b); isSame != tc.isSame {
			t.Errorf("%s and %s are the same: %t", tc.a, tc.b, isSame)
		}
	}
}

func TestKeptAnswersAreFoundAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	got := fmt.Sprintf("%.8x %.8x", digestSketch(t, `POST /a?b=c|{"p": 1}|Accept: */*`), digestSketch(t, `GET /a||Authorization: 1`))
	if got != "a1e06b909a3fb368 5ea2c1e74ed2a957" {
		t.Errorf("the digests have changed to %s", got)
	}
}

func TestVirtualHostsShareNoAnswers(t *testing.T) {
	t.Parallel()
	digestFor := func(host string) answers.Digest {
		req := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://gateway.test/page", nil)
		req.Host = host
		return digestRequest(req, nil, answers.Get)
	}
	if digestFor("a.test") == digestFor("b.test") {
		t.Error("two hosts at one address get the same answers")
	}
	if digestFor("") != digestFor("Gateway.test:80") {
		t.Error("the spelling of the URL's own host counts")
	}
}

func TestWhichURLsAWriteAndAGetShare(t *testing.T) {
	t.Parallel()
	digestOf := func(target string) answers.Digest {
		return digestURL(httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil).URL)
	}
	for target, isSame := range map[string]bool{
		"https://SHOP.example:443/%69tem/?b=x%20y&a=1":   true,
		"https://shop.example/item?a=1&b=x+y&api_key=k1": true,
		"https://shop.example/item?a=2&b=x+y":            false,
		"https://shop.example/items?a=1&b=x+y":           false,
		"https://other.example/item?a=1&b=x+y":           false,
	} {
		if got := digestOf(target) == digestOf("https://shop.example/item?a=1&b=x+y"); got != isSame {
			t.Errorf("%s is the same: %t", target, got)
		}
	}
}
