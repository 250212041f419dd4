// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"bytes"
	"cmp"
	"io"
	"mime/multipart"
	"slices"
)

const (
	// tokensPerFile is what an image or another file is taken to cost. It is about the price of a photo, which
	// servers scale down, so the size in bytes says little.
	tokensPerFile = 1600
	// maxChoices is the most answers that an API gives to one request.
	maxChoices = 128
)

// Request is what is known of a call before it is sent. The zero value is a request to another kind of API.
type Request struct {
	Model string // empty: not known
	// MayAskModel is set if the body looks like a call of a model, and IsAtModelEndpoint if the path confirms that.
	MayAskModel, IsAtModelEndpoint bool
	// HasNoOutput is set for embeddings and the like.
	HasNoOutput bool
	// IsForMedia is set for calls about audio or images, whose answers may state no tokens.
	IsForMedia bool
	// IsBackground is set if the response only acknowledges the request.
	IsBackground bool
	// Input is the estimate of all input tokens. PlainInput is the part that is fairly certain: a quarter of the
	// prompt's characters. The rest is for files, the definitions of tools, and scripts other than Latin.
	Input, PlainInput uint64
	// MaxOutput is the most tokens that each of the Choices may have; 0: the request does not say.
	MaxOutput, Choices uint64

	mayWrite bool
}

// ParseRequest estimates a request from its JSON body. Of a form with files it reads only the model.
func ParseRequest(path string, body []byte) Request {
	r := parseJSONRequest(path, body)
	if bytes.HasPrefix(body, []byte("--")) {
		r.Model = cmp.Or(modelInForm(body), modelInPath(path))
	}
	e := findEndpoint(path)
	r.IsForMedia = e != nil && e.isMedia && r.Model != ""
	return r
}

func modelInForm(body []byte) string {
	const maxModelBytes = 256
	boundary, _, _ := bytes.Cut(body[len("--"):], []byte("\r\n"))
	form := multipart.NewReader(bytes.NewReader(body), string(boundary))
	for {
		part, err := form.NextRawPart()
		if err != nil {
			return ""
		}
		if part.FormName() == "model" {
			model, _ := io.ReadAll(io.LimitReader(part, maxModelBytes)) // the server refuses a form that is cut off
			return string(model)
		}
	}
}

func parseJSONRequest(path string, body []byte) Request {
	if !bytes.HasPrefix(bytes.TrimLeft(body, " \t\r\n"), []byte("{")) {
		return Request{}
	}
	p := &requestParser{endpoint: findEndpoint(path)}
	s := scanner{visitor: p}
	s.scan(body)
	if p.documents != 1 {
		return Request{}
	}
	r := p.request
	r.MayAskModel = r.MayAskModel || r.Model != ""
	r.Model = cmp.Or(r.Model, modelInPath(path))
	if e := p.endpoint; e != nil && !e.isMedia {
		hasPrompt := e.prompts == nil || p.hasPrompt
		r.IsAtModelEndpoint = hasPrompt && (e.isModelOptional || r.Model != "")
		r.HasNoOutput = r.IsAtModelEndpoint && e.hasNoOutput
	}
	r.MayAskModel = r.MayAskModel || r.IsAtModelEndpoint
	r.mayWrite = r.mayWrite || r.IsBackground || hasSegment(path, "threads", "conversations", "assistants", "agents", "sessions", "channels")
	r.Choices = min(max(r.Choices, 1), maxChoices) * max(p.prompts, 1)
	r.PlainInput = tokensOf(p.plainCharacters)
	r.Input = r.PlainInput
	if r.MayAskModel {
		r.Input += tokensOf(p.otherCharacters) + p.files*tokensPerFile
	}
	return r
}

// requestParser is the visitor of a request's body.
type requestParser struct {
	endpoint  *endpoint // nil: none
	request   Request
	documents int
	prompts   uint64 // in a list of them, each gets its own answers
	hasPrompt bool   // one of endpoint.prompts

	plainCharacters, otherCharacters, files uint64
	// counter is the one of those characters that the current member adds to; nil: the model does not read it.
	counter *uint64
}

func (p *requestParser) endDocument() { p.documents++ }

// visitName counts the names within a prompt, which stand in for the tokens that frame each message.
func (p *requestParser) visitName(path []byte, name *text) {
	member, isNested := firstName(path)
	if !isNested {
		p.beginMember(string(member))
	} else if p.counter != nil {
		*p.counter += name.characters
	}
}

func (p *requestParser) beginMember(name string) {
	if p.endpoint != nil && slices.Contains(p.endpoint.prompts, name) {
		p.hasPrompt = true
	}
	switch name {
	case "messages", "contents":
		p.request.MayAskModel = true
		p.counter = &p.plainCharacters
	case "prompt", "input", "system", "instructions":
		p.counter = &p.plainCharacters
	case "tools", "functions", "tool_config", "response_format", "output_config", "system_instruction", "suffix", "text", "images":
		p.counter = &p.otherCharacters
	case "content", "message", "chat_history", "requests", "instances", "inputs", "input_text", "texts", "query", "documents":
		p.counter = nil
		if p.endpoint != nil { // other APIs have such members too
			p.counter = &p.otherCharacters
		}
	default:
		p.counter = nil
	}
}

func (p *requestParser) visitText(path []byte, value *text) {
	if string(path) == ".model" {
		p.request.Model = string(value.head)
	}
	if string(path) == ".prompt" {
		p.prompts++
	}
	p.readSetting(path, value.head)
	p.request.mayWrite = p.request.mayWrite || letsServerWrite(path)
	switch {
	case p.counter == nil, endsWithAny(path, ".signature", ".thought_signature", ".encrypted_content"):
	case isFile(path, value):
		p.files++
	default:
		*p.counter += value.characters
		p.otherCharacters += value.surcharge
		p.files += value.files
	}
}

func (p *requestParser) visitWord(path, word []byte) {
	p.readSetting(path, word)
	if string(path) == ".input" || string(path) == ".prompt" { // the client has made the tokens itself
		p.otherCharacters += charactersPerToken
	}
}

func (p *requestParser) readSetting(path, value []byte) {
	switch string(path) {
	case ".max_tokens", ".max_completion_tokens", ".max_output_tokens", ".generation_config.max_output_tokens",
		".inference_config.max_tokens", ".options.num_predict":
		p.request.MaxOutput = max(p.request.MaxOutput, parseCount(value))
	case ".n", ".generation_config.candidate_count":
		p.request.Choices = parseCount(value)
	case ".background":
		p.request.IsBackground = string(value) == "true"
	}
}

// letsServerWrite reports whether a string at this path makes the server add to a stored conversation, or call the
// tools of another service.
func letsServerWrite(path []byte) bool {
	switch member, _ := firstName(path); string(member) {
	case "conversation", "conversation_id", "thread", "container", "mcp_servers":
		return true
	}
	return string(path) == ".tools.server_label"
}

// isFile reports whether a whole string is a file, or refers to one.
func isFile(path []byte, value *text) bool {
	if value.hasSpace || len(value.head) == 0 {
		return false
	}
	return bytes.HasPrefix(value.head, []byte("data:")) || endsWithAny(path,
		".image_url", ".image_url.url", ".input_audio.data", ".file_data", ".file_id", ".file_url", // OpenAI
		".source.data", ".source.url", // Anthropic
		".inline_data.data", ".file_uri", ".bytes_base64_encoded", ".gcs_uri", // Gemini and Vertex
		".source.bytes", ".images", ".image") // Bedrock, Ollama and others
}
