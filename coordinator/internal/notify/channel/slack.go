// SPDX-License-Identifier: Apache-2.0

package channel

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// slackSender posts to an incoming webhook, whose path is a secret.
type slackSender struct{ url *url.URL }

func newSlackSender(c *volleyv1.SlackChannel) (sender, error) {
	lines, err := readSecrets("Slack URL file", c.GetUrlFile(), 1)
	if err != nil {
		return nil, err
	}
	u, err := parseURL(strings.Trim(lines[0], `"'`)) // echo on Windows keeps quotes
	if err != nil {
		return nil, fmt.Errorf("the URL in %s: %w", c.GetUrlFile(), err)
	}
	return slackSender{u}, nil
}

func (s slackSender) send(ctx context.Context, m *message) error {
	// Mentions and links are written in angle brackets; the options turn off all other markup.
	escaped := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(strings.TrimSpace(m.body))
	body, err := encodeJSON(map[string]any{"text": escaped, "mrkdwn": false, "parse": "none", "unfurl_links": false, "unfurl_media": false})
	if err != nil {
		return err
	}
	return sendRequest(newPostRequest(ctx, s.url, "application/json", body), slackErrorCode)
}

// slackErrorCode returns a body such as "channel_is_archived". Any other, like a proxy's page, may repeat the URL.
func slackErrorCode(body string) string {
	if strings.Trim(body, "abcdefghijklmnopqrstuvwxyz_\n") != "" {
		return ""
	}
	return body
}
