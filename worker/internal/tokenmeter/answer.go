// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"bytes"
	"cmp"
	"net/http"
	"strings"
)

// Answer counts the tokens of the response that is written to it.
type Answer struct {
	request  Request
	scanner  scanner
	frames   *frameReader // nil: the response is text
	report   report
	model    string
	isOver   bool
	hasError bool

	// characters and pieces measure the model's text. Each piece of a stream has at least one token.
	characters, pieces uint64
	// document numbers the events of a stream. lastText and lastCount are the last with text, and with a count.
	document, lastText, lastCount int
}

// CanHaveUsage reports whether a response of this type is worth reading.
func CanHaveUsage(contentType string) bool {
	return strings.Contains(contentType, "json") || strings.HasPrefix(contentType, "text/event-stream") || contentType == framesType
}

// NewAnswer returns the meter for the response to a request.
func NewAnswer(request Request, contentType string) *Answer {
	a := &Answer{request: request}
	a.scanner.visitor = a
	if contentType == framesType {
		a.frames = &frameReader{}
	}
	return a
}

// ReadHeader takes the counts in the header of the response. For many models, Bedrock's invoke has them nowhere else.
func (a *Answer) ReadHeader(h http.Header) {
	for name := range h {
		if count, isBedrocks := strings.CutPrefix(name, "X-Amzn-Bedrock-"); isBedrocks {
			a.report.addCount([]byte(strings.ReplaceAll(strings.ToLower(count), "-", "_")), parseCount([]byte(h.Get(name))))
		}
	}
}

// Write takes the next bytes of the uncompressed response. It never fails.
func (a *Answer) Write(p []byte) (int, error) {
	if a.frames != nil {
		a.frames.splitFrames(p, a.scanner.scan)
	} else {
		a.scanner.scan(p)
	}
	return len(p), nil
}

// IsOver reports whether a stream has sent its last event. Clients hang up then, before the end of the response.
func (a *Answer) IsOver() bool { return a.isOver && !a.scanner.isInDocument() }

// Model returns the model that the request names, or else the one that the answer names.
func (a *Answer) Model() string { return cmp.Or(a.request.Model, a.model) }

// Usage returns the tokens so far, or zero if no model has answered. What the server has not stated is estimated from
// the text.
func (a *Answer) Usage() (u Usage, isEstimated bool) {
	u = a.report.usage(a.request)
	hasModelsText := a.request.MayAskModel && a.pieces > 0
	if (!a.request.IsAtModelEndpoint || a.hasError) && !hasModelsText {
		return u, false
	}
	hasTotal := a.report.total > 0
	if lacksInput := u.Total() == u.Output; lacksInput && !hasTotal {
		u.Input = a.request.Input
		isEstimated = true
	}
	hasOnlyTotal := hasTotal && a.report.prompt+a.report.input == 0
	lacksOutput := u.Output == 0 && a.pieces > 0 && !hasOnlyTotal
	if lacksOutput || a.lastText > a.lastCount {
		u.Output = max(u.Output, tokensOf(a.characters), a.pieces)
		isEstimated = true
	}
	return u, isEstimated
}

func (a *Answer) visitName(path []byte, _ *text) {
	a.hasError = a.hasError || bytes.HasPrefix(path, []byte(".error."))
}

func (a *Answer) visitText(path []byte, value *text) {
	switch string(path) {
	case ".model", ".message.model", ".response.model", ".model_version":
		if a.model == "" {
			a.model = string(value.head)
		}
	case ".error":
		a.hasError = value.characters > 0
	case ".type":
		switch string(value.head) {
		case "message_stop", "response.completed", "response.incomplete", "response.failed":
			a.isOver = true
		}
	}
	if value.characters > 0 && isOutput(path) {
		a.characters += value.characters + value.surcharge
		a.pieces++
		a.lastText = a.document
	}
}

func (a *Answer) visitWord(path, word []byte) {
	switch string(path) {
	case "":
		a.isOver = a.isOver || string(word) == "DONE"
	case ".done":
		a.isOver = a.request.IsAtModelEndpoint && string(word) == "true"
	}
	if !endsWithAny(path, "_tokens", "_count") { // spares the numbers of embeddings the search
		return
	}
	name := countName(path)
	if n := parseCount(word); name != nil && n > 0 {
		a.report.addCount(name, n)
		a.lastCount = a.document
	}
}

func (a *Answer) endDocument() {
	a.report.endDocument()
	a.document++
}

// isOutput reports whether the model has written the string at a path. It leaves out the events in which OpenAI's
// responses repeat their text.
func isOutput(path []byte) bool {
	member, isNested := firstName(path)
	switch string(member) {
	case "delta", "response", "content", "completion", "generation", "thinking", "output_text":
		if !isNested {
			return true
		}
	}
	switch string(member) {
	case "choices", "candidates", "delta", "content_block_delta", "content", "output", "outputs", "message":
		isArgument := strings.Contains(string(path), ".input.") || strings.Contains(string(path), ".args.")
		return isArgument || endsWithAny(path, ".text", ".content", ".refusal", ".thinking", ".reasoning", ".reasoning_content", ".name", ".arguments", ".partial_json", ".tool_use.input")
	}
	return false
}
