// SPDX-License-Identifier: Apache-2.0

package console

import (
	"html/template"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// commandAboutJob matches the commands whose answer is on the page of a job.
	commandAboutJob = lazyregexp.New(`^volley (?:why|show) (\d+)$`)
	jobPlaceholder  = lazyregexp.New("(`volley \\w+) JOB\\b")
)

// drawSentence is isolateText for Volley's sentences, which have commands between backticks. A sentence may quote a
// user's program, so backticks that are no such pairs stay as they are, as in "unexpected token `('".
func drawSentence(sentence string) template.HTML {
	parts := strings.Split(sentence, "`")
	var html template.HTML
	for i, part := range parts {
		if i%2 == 0 {
			html += formatHTML("%s", part)
			continue
		}
		if i == len(parts)-1 || !isCode(part) {
			return isolateText(sentence)
		}
		if match := commandAboutJob.FindStringSubmatch(part); match != nil {
			html += formatHTML(`<a href="jobs/%s"><code>%s</code></a>`, match[1], part)
		} else {
			html += formatHTML("<code>%s</code>", part)
		}
	}
	return "<bdi>" + html + "</bdi>"
}

func isCode(quoted string) bool { return quoted != "" && quoted == strings.TrimSpace(quoted) }

// nameJob puts a job's id into the commands of a remedy, so that they can be copied. An empty id changes nothing.
func nameJob(id, remedy string) string {
	if id == "" {
		return remedy
	}
	return jobPlaceholder.ReplaceAllString(remedy, "${1} "+id)
}
