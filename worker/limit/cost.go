// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"encoding/json"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// costHeader says what a request costs: "tokens=1800, bytes=5".
	costHeader      = "Volley-Cost"
	tokensDimension = "tokens"
	// defaultAnswerTokens is the assumed size of an answer until one has been measured.
	defaultAnswerTokens = 1000
	// maxAnswerPaths bounds the paths for which an average size of answers is kept.
	maxAnswerPaths = 1024
)

// requestCost is the estimated cost of a request before it is sent.
type requestCost struct {
	costs       []*volleyv1.Cost
	named       bool   // costHeader has stated it
	guessed     bool   // the request does not bound its output tokens
	inputTokens uint64 // estimated from the body
	path        string // key in answerSizes
}

// capTokens lowers a guess to the most that the limit allows.
func (c *requestCost) capTokens(most uint64) {
	c.costs = []*volleyv1.Cost{{Dimension: tokensDimension, Amount: most}}
}

// answerSizes has the average number of tokens in answers, by limit and path.
type answerSizes struct {
	mu     sync.Mutex
	answer map[string]float64
}

func (t *answerSizes) average(path string) (uint64, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, known := t.answer[path]
	return uint64(n), known
}

// add updates a moving average, with a weight of 1/8.
func (t *answerSizes) add(path string, tokens uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	was, known := t.answer[path]
	switch {
	case !known:
		if t.answer == nil || len(t.answer) >= maxAnswerPaths {
			t.answer = map[string]float64{}
		}
		was = float64(tokens)
	default:
		was += (float64(tokens) - was) / 8
	}
	t.answer[path] = was
}

// estimateTokens returns the input tokens of a request, one for four characters, and the most output
// tokens that it allows (0: it does not say). model: it is a request to a language model.
func estimateTokens(b []byte) (input, maxOutput uint64, model bool) {
	if t := bytes.TrimLeft(b, " \t\r\n"); len(t) == 0 || t[0] != '{' {
		return 0, 0, false
	}
	var req struct {
		MaxTokens           json.Number `json:"max_tokens"`
		MaxCompletionTokens json.Number `json:"max_completion_tokens"`
		MaxOutputTokens     json.Number `json:"max_output_tokens"`
		GenerationConfig    struct {
			MaxOutputTokens json.Number `json:"maxOutputTokens"`
		} `json:"generationConfig"`

		Model, Messages, Prompt, Input, System, Instructions, Contents json.RawMessage
	}
	if json.Unmarshal(b, &req) != nil {
		return 0, 0, false
	}
	for _, text := range []json.Number{req.MaxTokens, req.MaxCompletionTokens, req.MaxOutputTokens, req.GenerationConfig.MaxOutputTokens} {
		if n, err := text.Int64(); err == nil && n > 0 {
			maxOutput = max(maxOutput, uint64(n))
		}
	}
	n := 0
	for _, part := range []json.RawMessage{req.Messages, req.Prompt, req.Input, req.System, req.Instructions, req.Contents} {
		n += countJSONCharacters(part)
	}
	return uint64((n + 3) / 4), maxOutput, bytes.HasPrefix(req.Model, []byte(`"`)) || req.Messages != nil || req.Contents != nil
}
