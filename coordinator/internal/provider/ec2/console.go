// SPDX-License-Identifier: Apache-2.0

package ec2

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"sync"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/text"
)

// maxConsolesPerList keeps List quick when many instances have ended at once.
const maxConsolesPerList = 10

// consoleReader finds out why instances have shut themselves down.
type consoleReader struct {
	client *client

	mu sync.Mutex
	// reasons has what was read for each launch that is still listed.
	reasons map[string]string
}

// explainEnds adds to the reasons of launches what their failed boots have printed.
func (c *consoleReader) explainEnds(ctx context.Context, statuses []provider.Status, launches map[string]launchInstances) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.reasons, func(id, _ string) bool { return launches[id] == nil })
	limit := len(c.reasons) + maxConsolesPerList
	for i, s := range statuses {
		first := launches[s.LaunchID][0]
		if s.Phase != provider.Ended || first.ReasonCode != "Client.InstanceInitiatedShutdown" {
			continue
		}
		if c.reasons[s.LaunchID] == "" && len(c.reasons) < limit {
			c.reasons[s.LaunchID] = first.ID + " has shut itself down: " + c.readFailure(ctx, first.ID)
		}
		statuses[i].Reason = cmp.Or(c.reasons[s.LaunchID], s.Reason)
	}
}

func (c *consoleReader) readFailure(ctx context.Context, instanceID string) string {
	var answer struct {
		Output string `xml:"output"`
	}
	// Only Nitro instances have the latest output. For others this fails, and the user is told where to look.
	_ = c.client.callEC2(ctx, "GetConsoleOutput", url.Values{"InstanceId": {instanceID}, "Latest": {"true"}}, &answer)
	output, _ := base64.StdEncoding.DecodeString(answer.Output)
	var lines []string
	for line := range strings.Lines(string(output)) {
		if _, ours, found := strings.Cut(line, consoleMark); found {
			lines = append(lines, text.Clip(text.Valid(strings.TrimSpace(ours)), maxMessageBytes))
		}
	}
	return cmp.Or(strings.Join(lines, "; "), fmt.Sprintf("see `aws ec2 get-console-output --instance-id %s`", instanceID))
}
