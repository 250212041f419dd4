// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// embeddingForm names the list of inputs in a request, and that of their vectors in its answer.
type embeddingForm struct{ pathEnd, inputs, vectors string }

// embeddingForms are those of OpenAI, Ollama, Gemini and Vertex.
var embeddingForms = []embeddingForm{
	{"/embeddings", "input", "data"},
	{"/embed", "input", "embeddings"},
	{":batchEmbedContents", "requests", "embeddings"},
	{":predict", "instances", "predictions"},
}

type jsonObject = map[string]json.RawMessage

// embeddingCall is a request with a vector for each input. So the answer for a batch has those for its halves.
type embeddingCall struct {
	form    embeddingForm
	options Digest // of the request without its inputs
	inputs  []Digest
}

// parseEmbeddingCall returns nil for any other request.
func parseEmbeddingCall(path string, r Request) *embeddingCall {
	i := slices.IndexFunc(embeddingForms, func(f embeddingForm) bool { return strings.HasSuffix(path, f.pathEnd) })
	if r.Kind != ModelCall || i < 0 {
		return nil
	}
	e := &embeddingCall{form: embeddingForms[i]}
	options, inputs := cutList(r.Body, e.form.inputs)
	if len(inputs) == 0 || !bytes.ContainsAny(inputs[0][:1], `"[{`) { // numbers are the tokens of one input
		return nil
	}
	for _, input := range inputs {
		e.inputs = append(e.inputs, sha256.Sum256(input))
	}
	e.options = r.Digest(encodeParsed(options))
	return e
}

// cutList returns the other members of a JSON object, and the elements of one. Both are nil if it has no such list.
func cutList(text []byte, name string) (rest jsonObject, elements []json.RawMessage) {
	if err := json.Unmarshal(text, &rest); err != nil {
		return nil, nil
	}
	if err := json.Unmarshal(rest[name], &elements); err != nil {
		return nil, nil
	}
	delete(rest, name)
	return rest, elements
}

func encodeParsed[T jsonObject | []json.RawMessage](value T) []byte {
	text, _ := json.Marshal(value) //nolint:errchkjson // its parts are valid JSON
	return text
}

// embeddedBatch is an embeddingCall with its answer, which is parsed when a half first needs it.
type embeddedBatch struct {
	inputs []Digest
	// parseAnswer returns no vectors if there is not one for each input.
	parseAnswer func() (rest jsonObject, vectors []json.RawMessage)
}

func newEmbeddedBatch(e *embeddingCall, answer *volleyv1.Answer) *embeddedBatch {
	return &embeddedBatch{inputs: e.inputs, parseAnswer: sync.OnceValues(func() (jsonObject, []json.RawMessage) {
		rest, vectors := cutList(answer.GetBody(), e.form.vectors)
		if len(vectors) != len(e.inputs) {
			return nil, nil
		}
		return rest, sortByIndex(vectors)
	})}
}

// sortByIndex returns nil unless the indexes that vectors state are distinct positions.
func sortByIndex(vectors []json.RawMessage) []json.RawMessage {
	sorted := make([]json.RawMessage, len(vectors))
	for i, vector := range vectors {
		stated := struct {
			Index int `json:"index"`
		}{i}
		_ = json.Unmarshal(vector, &stated) // a bare list of numbers states none
		if stated.Index < 0 || stated.Index >= len(sorted) || sorted[stated.Index] != nil {
			return nil
		}
		sorted[stated.Index] = vector
	}
	return sorted
}

func withIndex(vector json.RawMessage, index int) json.RawMessage {
	var members jsonObject
	if err := json.Unmarshal(vector, &members); err != nil || members["index"] == nil {
		return vector
	}
	members["index"] = []byte(strconv.Itoa(index))
	return encodeParsed(members)
}

// assembleAnswer makes an answer of the vectors of earlier batches. It is nil if one is missing. wasPaid says that they
// had some of the inputs.
func (e *embeddingCall) assembleAnswer(earlier []*remembered) (answer *volleyv1.Answer, wasPaid bool) {
	wanted := map[Digest]json.RawMessage{}
	for _, input := range e.inputs {
		wanted[input] = nil
	}
	var last *remembered
	for _, r := range earlier {
		for i, input := range r.batch.inputs {
			if _, isWanted := wanted[input]; !isWanted {
				continue
			}
			wasPaid = true
			if _, vectors := r.batch.parseAnswer(); vectors != nil {
				wanted[input] = vectors[i]
				last = r
			}
		}
	}
	vectors := make([]json.RawMessage, len(e.inputs))
	for i, input := range e.inputs {
		if wanted[input] == nil {
			return nil, wasPaid
		}
		vectors[i] = withIndex(wanted[input], i)
	}
	rest, _ := last.batch.parseAnswer()
	body := maps.Clone(rest)
	body[e.form.vectors] = encodeParsed(vectors)
	return &volleyv1.Answer{Status: last.answer.GetStatus(), Header: last.answer.GetHeader(), Body: encodeParsed(body)}, true
}
