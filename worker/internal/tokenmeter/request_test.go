// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"encoding/base64"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

func TestIsModelCall(t *testing.T) {
	t.Parallel()
	const chat = `{"model": "m", "messages": []}`
	for call, want := range map[string]bool{
		"/v1/chat/completions " + chat:    true,
		"/v1/chat/completions/ " + chat:   true,
		"/v1/messages " + chat:            true,
		"/api/chat " + chat:               true,
		`/v1/completions {"prompt": "a"}`: true,
		`/v1/responses {"model": "m", "input": "a", "background": false, "conversation": null}`: true,
		`/openai/deployments/d/embeddings {"input": "a"}`:                                       true,
		`/v1beta/models/m:streamGenerateContent {"contents": []}`:                               true,
		`/v1beta/models/m:embedContent {"content": {}}`:                                         true,
		`/model/a.b-v1:0/converse {"messages": []}`:                                             true,
		`/model/a.b-v1:0/invoke {"inputText": "a"}`:                                             true,
		`/model/a.b-v1:0/invoke {"message": "a"}`:                                               true,
		`/api/generate {"model": "m", "prompt": "a"}`:                                           true,
		`/v1/publishers/google/models/text-embedding-005:predict {"instances": []}`:             true,
		`/v1/publishers/google/models/imagen-4:predict {"instances": []}`:                       true,
		`/v1/publishers/mistralai/models/codestral:rawPredict {"prompt": "a"}`:                  true,
		`/v1/publishers/anthropic/models/claude@1:streamRawPredict {"messages": []}`:            true,
		`/v1beta/models/m:batchEmbedContents {"requests": []}`:                                  true,
		`/v2/rerank {"query": "a", "documents": []}`:                                            true,

		"/v1/chat/completions ":                                                           false,
		"/v1/chat/completions " + chat[:20]:                                               false,
		"/v1/chat/completions/id " + chat:                                                 false,
		"/v1/fine_tuning/jobs " + chat:                                                    false,
		"/v1/messages/batches " + chat:                                                    false,
		"/v1/assistants " + chat:                                                          false,
		"/v1/threads/t/messages " + chat:                                                  false,
		`/v1/messages {"to": "ann", "messages": ["hello"]}`:                               false,
		`/lessons/7/completions {"user": "ann"}`:                                          false,
		`/surveys/7/responses {"input": "yes"}`:                                           false,
		`/v1/projects/p/endpoints/7:predict {"instances": []}`:                            false,
		`/functions/f/invoke {"prompt": "a"}`:                                             false,
		`/v1/responses {"model": "m", "input": "a", "background": true}`:                  false,
		`/v1/responses {"model": "m", "input": "a", "conversation": {"id": "c"}}`:         false,
		`/v1/responses {"model": "m", "input": "a", "tools": [{"server_label": "mail"}]}`: false,
	} {
		if path, body, _ := strings.Cut(call, " "); IsModelCall(path, []byte(body)) != want {
			t.Errorf("%s: want %t", call, want)
		}
	}
}

func TestIsLookup(t *testing.T) {
	t.Parallel()
	for call, want := range map[string]bool{
		"GET /v1/responses/r": true, "GET /v1/messages/batches/b/results": true, "POST /v1/responses/r/cancel": true,
		"POST /v1/messages/count_tokens": true, "POST /v1/responses/input_tokens": true, "POST /v1beta/models/m:countTokens": true,
		"POST /v1/responses": false, "GET /geocode": false, "POST /orders/7/cancel": false,
	} {
		if method, path, _ := strings.Cut(call, " "); IsLookup(method, path) != want {
			t.Errorf("%s: want %t", call, want)
		}
	}
}

func TestEstimate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		body                 string
		plain, input, output uint64
	}{
		{`{"max_completion_tokens": 100, "prompt": "12345678"}`, 2, 2, 100},
		{`{"generationConfig": {"maxOutputTokens": 7, "candidateCount": 2}}`, 0, 0, 14},
		{`{"generation_config": {"max_output_tokens": "7"}}`, 0, 0, 7},
		{`{"model": "m", "input": ["1234", "ä漢字x"]}`, 2, 4, 0},
		{`{"model": "m", "input": ["1234", "\u00e4\u6F22\u5b57x"]}`, 2, 4, 0},
		{`{"model": "m", "input": [[11, 12, 13]]}`, 0, 3, 0},
		{`{"model": "m", "tools": [{"name": "find"}]}`, 0, 2, 0},
		{`{"input": "a\"b\\"}`, 1, 1, 0},
		{`{"input": "data: 1, 2, 3, 4"}`, 4, 4, 0},
		{`{"input": "` + strings.Repeat("ACGT", 500) + `"}`, 500, 500, 0},
		{`{"input": "` + strings.Repeat(`Ab1\n`, 500) + `"}`, 500, 500, 0},
		{`{"messages": [{"source": {"data": "a text"}}]}`, 4, 4, 0},
		{`{"max_tokens": -5}`, 0, 0, 0},
		{`{"max_tokens": 1e99}`, 0, 0, 0},
		{`{"text": "no model is asked"}`, 0, 0, 0},
		{`[1]`, 0, 0, 0},
	} {
		if r := ParseRequest("/", []byte(tt.body)); r.PlainInput != tt.plain || r.Input != tt.input || r.MaxOutput*r.Choices != tt.output {
			t.Errorf("%.80s: %+v", tt.body, r)
		}
	}
}

func TestFilesAreNotText(t *testing.T) {
	t.Parallel()
	photo := make([]byte, 20_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(photo)
	plain := base64.StdEncoding.EncodeToString(photo)
	for encoding, data := range map[string]string{
		"plain":    plain,
		"URL-safe": base64.URLEncoding.EncodeToString(photo),
		"escaped":  strings.NewReplacer("/", `\/`, "+", `\u002B`).Replace(plain),
		"in lines": regexp.MustCompile(".{76}").ReplaceAllString(plain, `$0\r\n`),
	} {
		for _, part := range []string{
			`{"image_url": {"url": "data:image/png;base64,FILE"}}`, `{"image_url": "https://example.com/a.png"}`, `{"input_audio": {"data": "FILE"}}`,
			`{"source": {"data": "FILE"}, "signature": "FILE"}`, `{"inlineData": {"data": "FILE"}}`, `{"images": ["FILE"]}`,
			`{"unheard_of": "FILE"}`, `{"content": "What is <img src=\"data:image/png;base64,FILE\">?"}`,
		} {
			r := ParseRequest("/", []byte(`{"messages": [`+strings.ReplaceAll(part, "FILE", data)+`]}`))
			if r.PlainInput > 20 || r.Input != r.PlainInput+tokensPerFile {
				t.Errorf("%s, %s: %+v", part, encoding, r)
			}
		}
	}
}

func TestFormNamesItsModel(t *testing.T) {
	t.Parallel()
	const path = "/v1/audio/transcriptions"
	form := []byte("--b\r\nContent-Disposition: form-data; name=file\r\n\r\nRIFF\r\n--b\r\nContent-Disposition: form-data; name=model\r\n\r\nears\r\n--b--\r\n")
	if r := ParseRequest(path, form); r.Model != "ears" || !IsModelCall(path, form) || IsModelCall("/v1/files", form) {
		t.Errorf("%+v", r)
	}
}

func TestEachPromptOfAListGetsAnswers(t *testing.T) {
	t.Parallel()
	if r := ParseRequest("/v1/completions", []byte(`{"prompt": ["a", "b", "c"], "n": 2}`)); r.Choices != 6 {
		t.Errorf("%d answers, want 6", r.Choices)
	}
}

func TestVertexEmbeddingsHaveAnEstimate(t *testing.T) {
	t.Parallel()
	body := `{"instances": [{"content": "` + strings.Repeat("word ", 80) + `"}, {"image": {"gcsUri": "gs://b/a.png"}}]}`
	r := ParseRequest("/v1/projects/p/locations/l/publishers/google/models/multimodalembedding@001:predict", []byte(body))
	if r.Model != "multimodalembedding@001" || !r.HasNoOutput || r.Input != 105+tokensPerFile {
		t.Errorf("%+v", r)
	}
}
