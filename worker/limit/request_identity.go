// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/answers"
	"github.com/volley-batch/volley/worker/internal/tokenmeter"
)

// incidentalHeader matches the headers that differ between equal requests, or between versions of a client. Any other
// header may select the answer, as that of a tenant or of an API's version does.
var incidentalHeader = regexp.MustCompile(`(?i)^(connection|content-length|expect|te|referer|baggage|b3|newrelic|x-goog-api-client)$|` +
	`^(volley|x-stainless|x-fern|amz-sdk|x-b3|x-datadog|x-forwarded|sentry)-|^(x-amz-|x-ms-)?date$|` +
	`user-?agent|request-?id|correlation|trace|idempoten|timeout|timestamp|nonce|retry`)

// ownCacheHeaders mark a GET whose answer depends on what its client has already.
var ownCacheHeaders = []string{"Range", "If-None-Match", "If-Modified-Since"}

// classifyRequest says whether a request may get an earlier answer. keeping may be nil.
func classifyRequest(req *http.Request, b *requestBody, keeping *volleyv1.AnswerKeeping) answers.Kind {
	hasHeader := func(name string) bool { return req.Header.Get(name) != "" }
	matchesPath := func(pattern string) bool {
		matches, _ := path.Match(path.Clean(pattern), path.Clean("/"+req.URL.Path)) // the coordinator has checked the pattern
		return matches
	}
	switch {
	case hasHeader("Upgrade"), req.Method == http.MethodHead, req.Method == http.MethodOptions:
		return answers.Other
	case req.Method == http.MethodGet && (!b.canResend() || slices.ContainsFunc(ownCacheHeaders, hasHeader)):
		return answers.Other
	case req.Method == http.MethodGet:
		return answers.Get
	case req.Method != http.MethodPost, !b.canResend():
		return answers.Write
	case tokenmeter.IsModelCall(req.URL.Path, b.buffered):
		return answers.ModelCall
	case slices.ContainsFunc(keeping.GetPaths(), matchesPath) && !graphQLMutation.Match(b.buffered):
		return answers.NamedPath
	}
	return answers.Write
}

// graphQLMutation matches a write on the one path that a GraphQL API has for reads too.
var graphQLMutation = regexp.MustCompile(`(^|"query"\s*:\s*"|\\n|\})(\s|\\[nrt])*mutation\b[\w\s]*[({@\\]`)

// digestRequest identifies a request whose body is buffered. Credentials count only for a GET: a model gives the same
// answers for a new key. Kept answers are found by it, so a change makes users pay again.
func digestRequest(req *http.Request, body []byte) answers.Digest {
	isGet := req.Method == http.MethodGet
	query := slices.DeleteFunc(strings.Split(req.URL.RawQuery, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return pair == "" || (!isGet && isCredentialParameter(name))
	})
	text := fmt.Appendf(nil, "%s %q %q %q\n", req.Method, strings.ToLower(hostPort(req.URL)), req.URL.EscapedPath(), query)
	if isGet {
		text = append(text, credentialOf(req)...)
	}
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		if !incidentalHeader.MatchString(name) && !isCredentialHeader(name) {
			text = fmt.Appendf(text, "%q%q\n", name, req.Header[name])
		}
	}
	whole := bytes.NewBuffer(append(text, '\n'))
	if err := json.Compact(whole, body); err != nil {
		whole.Write(body)
	}
	_, parameters, _ := mime.ParseMediaType(req.Header.Get("Content-Type"))
	if boundary := parameters["boundary"]; boundary != "" { // clients draw it at random
		return sha256.Sum256(bytes.ReplaceAll(whole.Bytes(), []byte(boundary), nil))
	}
	return sha256.Sum256(whole.Bytes())
}
