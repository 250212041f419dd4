// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestStartRateIsChecked(t *testing.T) {
	t.Parallel()
	const good = "start_rate: {starts: 5, window_ms: 100} "
	for text, want := range map[string]string{
		good:                                     "<nil>",
		"start_rate: {window_ms: 100}":           "starts 0",
		"start_rate: {starts: 5, window_ms: 99}": "window_ms 99",
		good + "multi_node: {}":                  "multi-node",
		good + "space: {map: {serve: true}}":     "map.serve",
		good + "flow: {}":                        "steps",
	} {
		spec := new(volleyv1.JobSpec)
		if err := prototext.Unmarshal([]byte(text), spec); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(checkStartRate(spec)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
