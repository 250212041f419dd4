// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// specWith returns a valid job of one task, changed by fields in the text format.
func specWith(t *testing.T, fields string) *volleyv1.JobSpec {
	t.Helper()
	spec, changes := &volleyv1.JobSpec{Name: "train", Run: "true"}, &volleyv1.JobSpec{}
	if err := prototext.Unmarshal([]byte(fields), changes); err != nil {
		t.Fatal(err)
	}
	proto.Merge(spec, changes)
	return spec
}

func TestCheckAcceptsBounds(t *testing.T) {
	t.Parallel()
	for fields, tasks := range map[string]uint64{
		`priority: 9999 retry {attempts: 100} max_output_bytes: 2147483648`: 1,
		`limits {name: "web" key: "example.com" spacing_ms: 3600000}`:       1,
		`env {name: "VOLLEY_CRAWL" value: "web"}`:                           1,
		`space {array: 3} depends_on {type: DEPENDENCY_TYPE_SEQUENTIAL}`:    3,
		`space {array: 9223372036854775807}`:                                1<<63 - 1,
	} {
		points, err := Check(specWith(t, fields))
		if err != nil {
			t.Errorf("%s: %v", fields, err)
			continue
		}
		if points.Size() != tasks {
			t.Errorf("%s: %d tasks, want %d", fields, points.Size(), tasks)
		}
		points.Close()
	}
}

func TestCheckNamesTheMistake(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ fields, want string }{
		{`name: "17"`, "mistaken for a job id"},
		{`command: "ls"`, "exactly one of command and run"},
		{`run: "a\x00b"`, "NUL byte"},
		{`workdir: "data"`, "must be an absolute path"},
		{`env {name: "A=B"}`, "not the name of an environment variable"},
		{`env {name: "VOLLEY_INDEX"}`, "set by volley itself"},
		{`priority: 10000`, "at most 9999"},
		{`timeout_ms: -1`, "must not be negative"},
		{`deadline {after_ms: 1 at: 1}`, "either after_ms or at"},
		{`max_failures {percent: nan}`, "a percent from 0 to 100"},
		{`metric {name: "loss"}`, "metric.goal"},
		{`retry {attempts: 101}`, "at most 100"},
		{`retry {rules {}}`, "has no condition"},
		{`retry {rules {on_reason: "*a"}}`, "only at the end"},
		{`depends_on {}`, "names no job"},
		{`depends_on {job_id: "a" type: DEPENDENCY_TYPE_N_TO_N}`, "is for array jobs"},
		{`inputs {path: "../a"}`, "must not lead out"},
		{`inputs {path: "a" digest: "short"}`, "the digest has 5 bytes"},
		{`limits {name: "web"} limits {name: "web"}`, "is there twice"},
		{`limits {name: "web" spacing_ms: 1}`, "no key is named"},
		{`space {}`, "space is empty"},
		{`array_indexes {first: 1 last: 1}`, "array_indexes is for arrays"},
		{`space {array: 2} array_indexes {first: 1 last: 3}`, "has 3 indexes, but the job has 2 tasks"},
		{`space {array: 2} array_indexes {first: 3 last: 1}`, "the range 3-1 does not rise"},
		{`space {array: 2} array_indexes {first: 1 last: 4 step: 2}`, "steps of 2 do not lead from 1 to 4"},
		{`space {array: 2} array_indexes {first: 3 last: 3} array_indexes {first: 3 last: 3}`, "the ranges must rise"},
	} {
		_, err := Check(specWith(t, tt.fields))
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.fields, err, tt.want)
		}
	}
}
