// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	badPrompt = "a prompt that is too long"
	apiKey    = "made-up-key"
	// modelPrices are those of modelCall.cost.
	modelPrices = "input=2,cached=0.5,cache-write=2.5,output=8"
	// paddingTokens of white space follow each answer.
	paddingTokens = 40
	photoTokens   = 1100
)

// modelServer answers prompts in upper case, in the forms of OpenAI and Anthropic. It logs and bills each call.
type modelServer struct {
	url string

	mu          sync.Mutex
	calls       []modelCall
	isCacheWarm bool
}

// modelCall has the tokens of a paid request.
type modelCall struct {
	at                                        time.Time
	input, cached, written, output, maxOutput int
}

func (c modelCall) cost() float64 {
	return (2*float64(c.input) + 0.5*float64(c.cached) + 2.5*float64(c.written) + 8*float64(c.output)) / 1e6
}

type modelRequest struct {
	System   contentParts
	Messages []struct {
		Role    string
		Content contentParts
	}
	MaxTokens           int `json:"max_tokens"`
	MaxCompletionTokens int `json:"max_completion_tokens"`
	Stream              bool
	StreamOptions       map[string]bool `json:"stream_options"`
}

// contentParts has a text, and then photos.
type contentParts []struct{ Text string }

func (p *contentParts) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		data = fmt.Appendf(nil, `[{"text": %s}]`, data)
	}
	return json.Unmarshal(data, (*[]struct{ Text string })(p))
}

func (s *modelServer) readLog() []modelCall {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.calls)
}

func (s *modelServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	arrival := time.Now()
	w.Header().Set("Content-Type", "application/json")
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error": {"message": "The request was not accepted.", "code": %q}}`, code)
	}
	var request modelRequest
	hasKey := r.Header.Get("Authorization") == "Bearer "+apiKey || r.Header.Get("X-Api-Key") == apiKey
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil || len(request.Messages) == 0 || !hasKey {
		refuse(http.StatusNotFound, "unexpected_request")
		return
	}
	prompt := request.Messages[len(request.Messages)-1].Content
	if prompt[0].Text == badPrompt {
		refuse(http.StatusBadRequest, "context_length_exceeded")
		return
	}
	tokens := strings.SplitAfter(strings.ToUpper(prompt[0].Text)+strings.Repeat(" ", paddingTokens), " ")
	tokens = tokens[:len(tokens)-1]
	call := s.logCall(request, modelCall{at: arrival, input: 3 + len(prompt[0].Text)/4 + (len(prompt)-1)*photoTokens, output: len(tokens)})
	if request.Stream {
		w.Header().Set("Content-Type", "text/event-stream")
	}
	if r.URL.Path == "/v1/messages" {
		writeAnthropicAnswer(w, request, tokens, call)
	} else {
		writeOpenAIAnswer(w, request, tokens, call)
	}
}

// logCall adds the system prompt, which is cached from its second use on.
func (s *modelServer) logCall(request modelRequest, call modelCall) modelCall {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first := request.Messages[0]; first.Role == "system" {
		request.System = first.Content
	}
	for _, part := range request.System {
		if s.isCacheWarm {
			call.cached = len(strings.Fields(part.Text))
		} else {
			call.written = len(strings.Fields(part.Text))
		}
		s.isCacheWarm = true
	}
	call.maxOutput = request.MaxTokens + request.MaxCompletionTokens
	s.calls = append(s.calls, call)
	return call
}

func writeOpenAIAnswer(w http.ResponseWriter, request modelRequest, tokens []string, c modelCall) {
	prompt := c.input + c.cached + c.written
	usage := fmt.Sprintf(`{"prompt_tokens": %d, "prompt_tokens_details": {"cached_tokens": %d, "cache_write_tokens": %d}, "completion_tokens": %d, "total_tokens": %d}`,
		prompt, c.cached, c.written, c.output, prompt+c.output)
	if !request.Stream {
		fmt.Fprintf(w, `{"choices": [{"message": {"role": "assistant", "content": %q}, "finish_reason": "stop"}], "usage": %s}`, strings.Join(tokens, ""), usage)
		return
	}
	for _, token := range tokens {
		fmt.Fprintf(w, `data: {"choices": [{"index": 0, "delta": {"content": %q}}]}`+"\n\n", token)
	}
	if request.StreamOptions["include_usage"] {
		fmt.Fprintf(w, `data: {"choices": [], "usage": %s}`+"\n\n", usage)
	}
	fmt.Fprint(w, "data: [DONE]\n\n")
}

func writeAnthropicAnswer(w http.ResponseWriter, request modelRequest, tokens []string, c modelCall) {
	message := func(content string, output int) string {
		return fmt.Sprintf(`{"type": "message", "role": "assistant", "content": [%s], "usage": {"input_tokens": %d, "cache_read_input_tokens": %d, "cache_creation_input_tokens": %d, "output_tokens": %d}}`,
			content, c.input, c.cached, c.written, output)
	}
	if !request.Stream {
		fmt.Fprint(w, message(fmt.Sprintf(`{"type": "text", "text": %q}`, strings.Join(tokens, "")), c.output))
		return
	}
	send := func(event, members string) {
		fmt.Fprintf(w, "event: %s\ndata: {\"type\": %[1]q%s}\n\n", event, members)
	}
	send("message_start", `, "message": `+message("", 1))
	send("content_block_start", `, "index": 0, "content_block": {"type": "text", "text": ""}`)
	for _, token := range tokens {
		send("content_block_delta", fmt.Sprintf(`, "index": 0, "delta": {"type": "text_delta", "text": %q}`, token))
	}
	send("content_block_stop", `, "index": 0`)
	send("message_delta", fmt.Sprintf(`, "delta": {"stop_reason": "end_turn"}, "usage": {"output_tokens": %d}`, c.output))
	send("message_stop", "")
}
