// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"crypto/sha256"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestHalvesGetTheirVectors(t *testing.T) {
	t.Parallel()
	const batch = `{"input":["a","b"]}`
	const answer = `{"data":[{"embedding":[2.50],"index":1},{"embedding":[1],"index":0}],"model":"m"}`
	for name, tc := range map[string]struct {
		path, batch, answer, half, want string
		wasPaid                         bool
	}{
		"OpenAI":           {"/v1/embeddings", batch, answer, `{"input":["b"]}`, `{"data":[{"embedding":[2.50],"index":0}],"model":"m"}`, true},
		"Ollama":           {"/api/embed", batch, `{"embeddings":[[1],[2]]}`, `{"input":["b","b","a"]}`, `{"embeddings":[[2],[2],[1]]}`, true},
		"Gemini":           {"/m:batchEmbedContents", `{"requests":[{"a":1},{"a":2}]}`, `{"embeddings":[{"values":[1]},{"values":[2]}]}`, `{"requests":[{"a":2}]}`, `{"embeddings":[{"values":[2]}]}`, true},
		"other options":    {"/v1/embeddings", batch, answer, `{"input":["b"],"dimensions":2}`, "", false},
		"other inputs":     {"/v1/embeddings", batch, answer, `{"input":["c"]}`, "", false},
		"one more input":   {"/v1/embeddings", batch, answer, `{"input":["b","c"]}`, "", true},
		"too few vectors":  {"/v1/embeddings", batch, `{"data":[[1]]}`, `{"input":["a"]}`, "", true},
		"an index twice":   {"/v1/embeddings", batch, `{"data":[{"index":0},{"index":0}]}`, `{"input":["a"]}`, "", true},
		"an index too big": {"/v1/embeddings", batch, `{"data":[{"index":1},{"index":2}]}`, `{"input":["a"]}`, "", true},
	} {
		var k Keeper
		first := Call{keeper: &k, embedding: parseTestCall(tc.path, tc.batch), caller: &volleyv1.Caller{Handouts: recordsOfShard(0, 2, 1)}}
		first.rememberVectors(&volleyv1.Answer{Body: []byte(tc.answer)})
		half := parseTestCall(tc.path, tc.half)
		got, wasPaid := half.assembleAnswer(k.embeddings.listEarlier(half.options, recordsOfShard(1, 1, 2)))
		if string(got.GetBody()) != tc.want || wasPaid != tc.wasPaid {
			t.Errorf("%s: got %s, paid %t", name, got.GetBody(), wasPaid)
		}
	}
}

func TestOnlyListsOfInputsAreDivided(t *testing.T) {
	t.Parallel()
	for _, body := range []string{`{"input":"a"}`, `{"input":[1, 2]}`, `{"input":[]}`, `{"input":null}`, `null`, `{`} {
		if parseTestCall("/v1/embeddings", body) != nil {
			t.Errorf("%s is divided", body)
		}
	}
}

func parseTestCall(path, body string) *embeddingCall {
	return parseEmbeddingCall(path, Request{Kind: ModelCall, Body: []byte(body), Digest: func(body []byte) Digest { return sha256.Sum256(body) }})
}
