// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"encoding/json"
	"html"
	"strings"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const maxReasonBytes = 300

var (
	messageRE = lazyregexp.New(`(?i)"(?:error_?)?(?:message|detail|description)"\s*:\s*("(?:[^"\\]|\\.)+")`)
	markupRE  = lazyregexp.New(`(?is)<(?:script|style)\b.*?(?:</(?:script|style)>|$)|<[^>]*>`)
)

// formatReason makes one short line of a refusal's status and body: the text of HTML and XML, the message of JSON,
// or else the body as it is.
func formatReason(status, body string) string {
	if strings.HasPrefix(strings.TrimSpace(body), "<") {
		body = html.UnescapeString(markupRE.ReplaceAllString(body, " "))
	} else if m := messageRE.FindStringSubmatch(body); m != nil {
		_ = json.Unmarshal([]byte(m[1]), &body) // after an error it stays as it is
	}
	if strings.Trim(body, "{} \r\n") != "" {
		status += ": " + body
	}
	return text.Clip(strings.Join(strings.Fields(status), " "), maxReasonBytes)
}
