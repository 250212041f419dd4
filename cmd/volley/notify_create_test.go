// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPlainWebhookOfTeamsIsAWarning(t *testing.T) {
	t.Parallel()
	var r volleyv1.Receiver
	if err := prototext.Unmarshal([]byte(`channel {webhook {url: "https://example.logic.azure.com/x"}}`), &r); err != nil {
		t.Fatal(err)
	}
	findingtest.WantKind(t, finding.TeamsNeedsCards, checkTeamsWebhook(&r))
}
