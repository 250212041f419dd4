// SPDX-License-Identifier: Apache-2.0

package queuelimits

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func parseInto[M proto.Message](t *testing.T, m M, text string) M {
	t.Helper()
	if err := prototext.Unmarshal([]byte(text), m); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestApply(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ queue, job, want, refusal string }{
		"no limits":           {job: "timeout_ms: 9", want: "timeout_ms: 9"},
		"default":             {queue: "default_timeout_ms: 5 max_timeout_ms: 9", want: "timeout_ms: 5 timeout_from_queue: true"},
		"only a maximum":      {queue: "max_disk_bytes: 9", want: "resources {disk_bytes: 9 disk_from_queue: true}"},
		"at the maximum":      {queue: "default_timeout_ms: 5 max_timeout_ms: 9", job: "timeout_ms: 9", want: "timeout_ms: 9"},
		"copy of another job": {queue: "max_timeout_ms: 9", job: "timeout_ms: 99 timeout_from_queue: true", want: "timeout_ms: 9 timeout_from_queue: true"},
		"flow":                {queue: "max_timeout_ms: 9", job: "flow {}", want: "flow {}"},
		"above the maximum":   {queue: "max_memory_bytes: 9", job: "resources {memory_bytes: 10}", refusal: `queue "q" allows a resources.memory of at most 9 B, and the job has 10 B`},
		"group above it":      {queue: "max_disk_bytes: 9", job: "multi_node {groups {resources {disk_bytes: 10}}}", refusal: "multiNode.groups[0].resources.disk"},
		"group that says nothing": {
			queue: "max_memory_bytes: 9", job: "resources {memory_bytes: 1} multi_node {groups {} groups {resources {gpu: 1}}}",
			want: "resources {memory_bytes: 1} multi_node {groups {} groups {resources {gpu: 1 memory_bytes: 9 memory_from_queue: true}}}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := parseInto(t, &volleyv1.JobSpec{}, tc.job)
			submitted := AsSubmitted(proto.CloneOf(spec))
			err := Apply(parseInto(t, &volleyv1.Queue{}, "name: 'q' "+tc.queue), spec)
			if (err == nil) != (tc.refusal == "") || !strings.Contains(fmt.Sprint(err), tc.refusal) {
				t.Fatalf("got %v, want %q", err, tc.refusal)
			}
			if got := AsSubmitted(spec); !proto.Equal(got, submitted) {
				t.Errorf("as submitted: %v, want %v", got, submitted)
			}
			if err == nil && !proto.Equal(spec, parseInto(t, &volleyv1.JobSpec{}, tc.want)) {
				t.Errorf("got %v, want %s", spec, tc.want)
			}
		})
	}
}
