// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"bytes"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// streamTail is how many bytes at the end of a stream are searched for an error.
const streamTail = 4096

var (
	// closingEvent matches an event after which a model's stream has no other.
	closingEvent = regexp.MustCompile(`(?m)^data: ?\[DONE\]|"type": ?"(message_stop|message-end|response\.(completed|incomplete))"`)
	// lastEvent matches one after which a client may stop reading, although usage or other choices may follow.
	lastEvent  = regexp.MustCompile(closingEvent.String() + `|"(finish_reason|finishReason|generated_text)": ?"[^"]|"(done|stop|is_finished)": ?true`)
	errorEvent = regexp.MustCompile(`(?m)^event: ?(error|response\.failed)|^(data: ?)?\{\s*"error": ?[{"]|"(type|finish_reason)": ?"error"`)
	// failedStatus matches the member "status" of an answer that may be another next time.
	failedStatus  = regexp.MustCompile(`(?i)^"\w*(error|fail|denied|_limit|pending|queued|processing|progress|running|starting|validating|finalizing)\w*"$`)
	failedChoices = regexp.MustCompile(`^(null|\[\])$|"finish_reason": ?"error"`)
)

// isSuccess judges a whole body. A server that has sent the status 200 can report a failure only there.
func isSuccess(kind Kind, resp *http.Response, body []byte) bool {
	tail := body[max(0, len(body)-streamTail):]
	switch {
	case len(body) == 0:
		return false
	case isStream(resp):
		isWhole := kind != ModelCall || lastEvent.Match(tail) || lastEvent.Match(body)
		return isWhole && !errorEvent.Match(tail)
	case hasContentType(resp, "amazon.eventstream"):
		return !bytes.Contains(tail, []byte(":exception-type"))
	case !hasContentType(resp, "json"):
		return kind != ModelCall || !hasContentType(resp, "html") // a gateway's page
	}
	body = bytes.TrimPrefix(body, []byte("\ufeff"))
	documents := []json.RawMessage{body}
	if kind == ModelCall {
		var parts []json.RawMessage
		_ = json.Unmarshal(body, &parts) // Gemini streams an array
		documents = append(documents, parts...)
	}
	return json.Valid(body) && !slices.ContainsFunc(documents, reportsFailure)
}

func reportsFailure(document json.RawMessage) bool {
	var members struct {
		Error, Errors, Success, OK, Status, Choices json.RawMessage

		Processing json.RawMessage `json:"processing_status"`
	}
	_ = json.Unmarshal(document, &members) // only an object has them
	switch {
	case !isEmptyJSON(members.Error), !isEmptyJSON(members.Errors):
	case string(members.Success) == "false", string(members.OK) == "false":
	case failedStatus.Match(members.Status), failedStatus.Match(members.Processing), failedChoices.Match(members.Choices):
	default:
		return false
	}
	return true
}

func isEmptyJSON(value []byte) bool {
	switch strings.Trim(string(value), "[]{}\" \t\r\n") {
	case "", "null", "false", "0":
		return true
	}
	return false
}
