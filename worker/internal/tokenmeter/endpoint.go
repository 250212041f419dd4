// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"net/http"
	"slices"
	"strings"
)

// endpoint is a kind of path at which models answer.
type endpoint struct {
	endings []string
	// modelPart is in the name of the model, if other kinds of models have the same endings.
	modelPart string
	// prompts are members of which the body must have one; nil: any body will do.
	prompts []string
	// isModelOptional is set if no other kind of API has such a path. Otherwise path or body must name a model.
	isModelOptional bool
	hasNoOutput     bool
	// isMedia is set for sound and pictures, whose tokens only the server can count.
	isMedia bool
}

// endpoints is searched in order.
var endpoints = []endpoint{
	{endings: []string{"/chat/completions"}, isModelOptional: true},
	{endings: []string{"/completions", "/completion"}, prompts: []string{"prompt"}, isModelOptional: true},
	{endings: []string{"/responses", "/responses/compact", "/interactions"}, prompts: []string{"input", "prompt", "previous_response_id"}},
	{endings: []string{"/messages", "/chat"}, prompts: []string{"messages"}},
	{endings: []string{":rawPredict", ":streamRawPredict"}, prompts: []string{"messages", "prompt"}},
	{endings: []string{"/generate", "/complete"}, prompts: []string{"prompt"}},
	{endings: []string{":generateContent", ":streamGenerateContent"}, isModelOptional: true},
	{endings: []string{"/converse", "/converse-stream", "/invoke", "/invoke-with-response-stream"}, prompts: []string{"messages", "message", "prompt", "input_text", "texts"}},
	{endings: []string{":embedContent", ":batchEmbedContents"}, hasNoOutput: true},
	{endings: []string{":predict"}, modelPart: "embedding", prompts: []string{"instances"}, hasNoOutput: true},
	{endings: []string{":predict"}, modelPart: "imagen", isMedia: true},
	{endings: []string{"/embeddings", "/embed", "/moderations"}, prompts: []string{"input", "inputs", "texts", "images", "prompt"}, hasNoOutput: true},
	{endings: []string{"/audio/transcriptions", "/audio/translations", "/audio/speech", "/images/generations", "/images/edits"}, isMedia: true},
	{endings: []string{"/rerank"}, prompts: []string{"query"}, isModelOptional: true, hasNoOutput: true},
}

// findEndpoint returns nil if no model answers at the path.
func findEndpoint(path string) *endpoint {
	for i, e := range endpoints {
		if endsWithAny([]byte(strings.TrimSuffix(path, "/")), e.endings...) && strings.Contains(modelInPath(path), e.modelPart) {
			return &endpoints[i]
		}
	}
	return nil
}

// IsModelCall reports whether a POST of body to path, which has no query, asks a model for an answer and writes
// nothing. The answer to an equal request can then stand in for it.
func IsModelCall(path string, body []byte) bool {
	if findEndpoint(path) == nil {
		return false
	}
	r := ParseRequest(path, body)
	return (r.IsAtModelEndpoint || r.IsForMedia) && !r.mayWrite
}

// IsLookup reports whether a request uses no tokens even if it has a prompt, or its answer has a usage: it counts the
// tokens of a prompt, or fetches or cancels what was asked for earlier.
func IsLookup(method, path string) bool {
	if method == http.MethodPost && !strings.HasSuffix(path, "/cancel") {
		return endsWithAny([]byte(strings.TrimSuffix(path, "/")),
			"/count_tokens", "/count-tokens", "/count-tokens:rawPredict", "/input_tokens", ":countTokens", ":computeTokens", "/tokenize", "/detokenize")
	}
	return hasSegment(path, "responses", "completions", "interactions", "messages", "batches", "threads", "runs", "files", "operations", "generation")
}

// IsFreePost reports whether a POST to a path of a provider of models is known to buy no tokens: it signs in, or stores
// or manages something. See IsLookup too.
func IsFreePost(path string) bool {
	isAnywhereBelow := hasSegment(path, "files", "upload", "uploads", "oauth", "oauth2", "auth", "vector_stores", "conversations", "assistants")
	isForThread := hasSegment(path, "threads") && !hasSegment(path, "runs")
	return isAnywhereBelow || isForThread || endsWithAny([]byte(strings.TrimSuffix(path, "/")),
		"/token", "/tokens", "/login", ":generateAccessToken", "/cancel", ":cancel", ":fetchPredictOperation", "/moderations",
		"/api/show", "/api/pull", "/api/create", "/api/copy")
}

func hasSegment(path string, names ...string) bool {
	return slices.ContainsFunc(strings.Split(path, "/"), func(segment string) bool { return slices.Contains(names, segment) })
}

// modelInPath returns the model that a path of Gemini, Bedrock or Azure names, or "".
func modelInPath(path string) string {
	if _, rest, ok := strings.Cut(path, "/models/"); ok && strings.Contains(rest, ":") {
		return rest[:strings.LastIndex(rest, ":")]
	}
	if _, rest, ok := strings.Cut(path, "/model/"); ok && strings.Contains(rest, "/") {
		return rest[:strings.LastIndex(rest, "/")]
	}
	_, rest, _ := strings.Cut(path, "/openai/deployments/")
	deployment, _, _ := strings.Cut(rest, "/")
	return deployment
}
