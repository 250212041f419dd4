// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestDefinitionNote(t *testing.T) {
	t.Parallel()
	const arm = `aws_json: '{"cpuArchitecture": "ARM64"}' `
	for text, want := range map[string]string{
		arm + `spec {container {image {name: "app"}}}`:            "",
		arm + `spec {container {image {name: "host"}}}`:           "1 warning",
		`aws_json: '{"logDriver": "splunk", "privileged": true}'`: "2 warnings",
		`spec {aws {start_error: "EFS"}}`:                         "cannot start",
	} {
		var d volleyv1.Definition
		if err := prototext.Unmarshal([]byte(text), &d); err != nil || definitionNote(&d) != want {
			t.Errorf("%s: got %q, %v", text, definitionNote(&d), err)
		}
	}
}
