// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"encoding/base64"
	"encoding/binary"
	"net/http"
	"slices"
	"strings"
	"testing"
)

func events(data ...string) (stream string) {
	return "data: " + strings.Join(data, "\r\n\r\n: a \"comment\nevent: e\ndata: ") + "\n\n"
}

func TestAnswer(t *testing.T) {
	t.Parallel()
	chunks := strings.Repeat(events(`{"choices": [{"delta": {"role": "assistant", "content": "a"}}], "usage": null}`), 500)
	message := events(`{"message": {"usage": {"input_tokens": 1, "cache_read_input_tokens": 2, "cache_creation_input_tokens": 3, "output_tokens": 1}}}`) +
		strings.Repeat(events(`{"delta": {"type": "text_delta", "text": "12345678"}}`), 500)
	const candidate = `{"candidates": [{"content": {"parts": [{"text": "12345678"}]}}], "usageMetadata": {"promptTokenCount": 9, "totalTokenCount": 9}}`
	for _, tt := range []struct {
		name, body          string
		want                Usage
		isEstimated, isOver bool
	}{
		{name: "chat", want: Usage{1, 2, 3, 4}, body: `{"usage": {"prompt_tokens": 6, "completion_tokens": 4, "total_tokens": 10,
			"prompt_tokens_details": {"cached_tokens": 2, "cache_write_tokens": 3}, "completion_tokens_details": {"reasoning_tokens": 3}}}`},
		{name: "cached tokens without details", want: Usage{4, 2, 0, 4}, body: `{"usage": {"prompt_tokens": 6, "completion_tokens": 4, "cached_tokens": 2}}`},
		{name: "cached tokens beside billed units", want: Usage{6, 0, 0, 4}, body: `{"usage": {"billed_units": {"input_tokens": 6, "output_tokens": 4}, "cached_tokens": 448}}`},
		{name: "chat stream", want: Usage{6, 0, 0, 4}, isOver: true, body: chunks + events(`{"usage": {"prompt_tokens": 6, "completion_tokens": 4}}`, "[DONE]")},
		{name: "chat stream without usage", want: Usage{7, 0, 0, 500}, isEstimated: true, isOver: true, body: chunks + events("[DONE]")},
		{name: "tool call without usage", want: Usage{7, 0, 0, 3}, isEstimated: true, body: events(`{"choices": [{"delta": {"tool_calls": [{"id": "c", "function": {"name": "find", "arguments": "{\"a\": 1}"}}]}}]}`)},
		{name: "usage of zeros", want: Usage{7, 0, 0, 2}, isEstimated: true, body: `{"choices": [{"text": "漢字"}], "usage": {"prompt_tokens": 0, "total_tokens": 0}}`},
		{name: "responses", want: Usage{1, 2, 3, 4}, isOver: true, body: events(`{"delta": "a"}`,
			`{"type": "response.completed", "response": {"usage": {"input_tokens": 6, "input_tokens_details": {"cached_tokens": 2, "cache_write_tokens": 3}, "output_tokens": 4}}}`)},
		{name: "responses repeat their text", want: Usage{7, 0, 0, 1}, isEstimated: true, body: events(`{"delta": "a"}`, `{"text": "a"}`, `{"response": {"output": [{"content": [{"text": "a"}]}]}}`)},
		{name: "embeddings", want: Usage{Input: 5}, body: `{"data": [{"embedding": [0.1, -2e-3]}], "usage": {"prompt_tokens": 5, "total_tokens": 5}}`},
		{name: "Vertex's embeddings", want: Usage{Input: 11}, body: `{"predictions": [{"embeddings": {"statistics": {"token_count": 5}, "values": [0.1]}},
			{"embeddings": {"statistics": {"tokenCount": 6.0}}}], "metadata": {"billableCharacterCount": 40}}`},
		{name: "long message", want: Usage{1, 2, 3, 900}, isOver: true, body: message + events(`{"usage": {"output_tokens": 900}}`, `{"type": "message_stop"}`)},
		{name: "message cut off", want: Usage{1, 2, 3, 1000}, isEstimated: true, body: message},
		{name: "compaction", want: Usage{11, 0, 0, 22}, body: `{"usage": {"input_tokens": 1, "output_tokens": 2, "iterations": [{"input_tokens": 10, "output_tokens": 20}, {"input_tokens": 1, "output_tokens": 2}]}}`},
		{name: "the model writes of usage", want: Usage{1, 0, 0, 2}, body: `{"content": [{"text": "[DONE] \"usage\": {"}, {"input": {"usage": {"input_tokens": 99}}}], "usage" : {"input_tokens": 1, "output_tokens": 2}}`},
		{name: "Gemini's array", want: Usage{8, 2, 0, 34}, body: "[" + candidate + `,
			{"usageMetadata": {"promptTokenCount": 9, "cachedContentTokenCount": 2, "toolUsePromptTokenCount": 1, "candidatesTokenCount": 4, "thoughtsTokenCount": 30, "totalTokenCount": 44}}]`},
		{name: "Gemini cut off", want: Usage{9, 0, 0, 4}, isEstimated: true, body: events(candidate, candidate)},
		{name: "Ollama", want: Usage{3, 0, 0, 4}, isOver: true, body: `{"response": "a", "done": false}` + "\n" + `{"done": true, "prompt_eval_count": 3, "eval_count": 4}`},
		{name: "Ollama's cache", want: Usage{1, 2, 0, 4}, isOver: true, body: `{"done": true, "prompt_eval_count": 3, "prompt_eval_cached_count": 2, "eval_count": 4}`},
		{name: "Llama on Bedrock", want: Usage{3, 0, 0, 4}, body: `{"generation": "a", "prompt_token_count": 3, "generation_token_count": 4}`},
		{name: "Nova", want: Usage{1, 2, 3, 4}, body: `{"usage": {"inputTokens": 1, "cacheReadInputTokenCount": 2, "cacheWriteInputTokenCount": 3, "outputTokens": 4, "totalTokens": 10}}`},
		{name: "Bedrock's last event", want: Usage{3, 0, 0, 4}, body: `{"outputText": "a", "amazon-bedrock-invocationMetrics": {"inputTokenCount": 3, "outputTokenCount": 4}}`},
		{name: "Bedrock cut off", want: Usage{7, 0, 0, 4}, isEstimated: true, body: `{"outputText": "a"} {"outputs": [{"text": "a"}]}
			{"contentBlockDelta": {"delta": {"text": "a"}}} {"delta": {"toolUse": {"input": "a"}}}`},
		{name: "a gateway mixes forms", want: Usage{1, 2, 3, 4}, body: `{"usage": {"prompt_tokens": 6, "prompt_tokens_details": {"cached_tokens": 2}, "cache_read_input_tokens": 2, "cache_creation_input_tokens": 3, "completion_tokens": 4}}`},
		{name: "reasoning only in the total", want: Usage{1, 0, 0, 9}, body: `{"usage": {"prompt_tokens": 1, "completion_tokens": 2, "total_tokens": 10}}`},
		{name: "only a total", want: Usage{7, 0, 0, 3}, body: `{"usage": {"total_tokens": 10}}`},
		{name: "only a small total", want: Usage{Input: 5}, body: `{"choices": [{"text": "a"}], "usage": {"total_tokens": 5}}`},
		{name: "broken and folded events", want: Usage{1, 0, 0, 2}, body: events(`{"choices": [{"te`, "{\"usage\": {\"input_tokens\": 1,\ndata: \"output_tokens\": 2}}")},
		{name: "absurd counts", want: Usage{Input: 7}, isEstimated: true, body: `{"usage": {"input_tokens": -1, "output_tokens": 1e30, "total_tokens": NaN}}`},
	} {
		for _, size := range []int{1, len(tt.body)} {
			a := NewAnswer(Request{IsAtModelEndpoint: true, Input: 7}, "")
			for chunk := range slices.Chunk([]byte(tt.body), size) {
				_, _ = a.Write(chunk)
			}
			if got, isEstimated := a.Usage(); got != tt.want || isEstimated != tt.isEstimated || a.IsOver() != tt.isOver {
				t.Errorf("%s in chunks of %d: %+v, estimated %t, over %t", tt.name, size, got, isEstimated, a.IsOver())
			}
		}
	}
}

func TestBedrockStream(t *testing.T) {
	t.Parallel()
	const usage = `{"usage": {"inputTokens": 1, "cacheReadInputTokens": 2, "cacheWriteInputTokens": 3, "outputTokens": 4, "totalTokens": 10}}`
	for _, last := range []string{usage, `{"bytes": "` + base64.StdEncoding.EncodeToString([]byte(usage)) + `"}`} {
		a := NewAnswer(Request{}, framesType)
		for _, payload := range []string{`{"delta": {"text": "a"}}`, last} {
			const checksum = `{"{"`
			const headers = `{"h`
			rest := checksum + headers + payload + checksum
			_, _ = a.Write(binary.BigEndian.AppendUint32(nil, uint32(8+len(rest))))
			_, _ = a.Write(binary.BigEndian.AppendUint32(nil, uint32(len(headers))))
			_, _ = a.Write([]byte(rest))
		}
		if got, _ := a.Usage(); got != (Usage{1, 2, 3, 4}) {
			t.Errorf("%s: %+v", last, got)
		}
	}
}

func TestBedrockCountsInHeader(t *testing.T) {
	t.Parallel()
	h := http.Header{}
	for name, value := range map[string]string{"input": "1", "cache-read-input": "2", "cache-write-input": "3", "output": "4"} {
		h.Set("x-amzn-bedrock-"+name+"-token-count", value)
	}
	for _, body := range []string{`{"outputs": [{"text": "a"}]}`, `{"usage": {"input_tokens": 1, "cache_read_input_tokens": 2, "output_tokens": 4}}`} {
		a := NewAnswer(Request{IsAtModelEndpoint: true, Input: 7}, "application/json")
		a.ReadHeader(h)
		_, _ = a.Write([]byte(body))
		if got, isEstimated := a.Usage(); got != (Usage{1, 2, 3, 4}) || isEstimated {
			t.Errorf("%s: %+v, estimated: %t", body, got, isEstimated)
		}
	}
}

func FuzzMeter(f *testing.F) {
	f.Add([]byte(`{"max_tokens": 100, "messages": [{"content": "a\\\"ä"}], "usage": {"total_tokens": 5}}`))
	f.Add([]byte(`{"prompt": "\u0041`))
	f.Add([]byte(strings.Repeat(`{"a":`, 600) + strings.Repeat("}", 601) + `"":`))
	f.Fuzz(func(t *testing.T, body []byte) {
		r := ParseRequest("/chat/completions", body)
		if r.PlainInput > uint64(len(body)) {
			t.Errorf("%q has %d tokens", body, r.PlainInput)
		}
		for _, contentType := range []string{"", framesType} {
			a := NewAnswer(r, contentType)
			_, _ = a.Write(body)
			a.Usage()
		}
	})
}

func TestErrorWithStatus200UsesNoTokens(t *testing.T) {
	t.Parallel()
	for _, body := range []string{`{"error": {"code": 502}}`, `{"error": "busy"}`} {
		a := NewAnswer(Request{MayAskModel: true, IsAtModelEndpoint: true, Input: 5}, "application/json")
		_, _ = a.Write([]byte(body))
		if u, isEstimated := a.Usage(); u.Total() > 0 || isEstimated {
			t.Errorf("%s: %+v, estimated: %t", body, u, isEstimated)
		}
	}
}
