// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestDeadline(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]*volleyv1.Deadline{
		"1h30m":                     {AfterMs: 90 * 60_000},
		"2026-12-28 09:00":          {At: time.Date(2026, 12, 28, 9, 0, 0, 0, time.Local).UnixMilli()},
		"2026-12-28T09:00:00+02:00": {At: time.Date(2026, 12, 28, 7, 0, 0, 0, time.UTC).UnixMilli()},
		"2026-12-28":                nil,
		"09:00":                     nil,
		"12":                        nil,
		"-1h":                       nil,
		"[1h]":                      nil,
	} {
		f, err := Parse("job.yaml", []byte("run: work\ndeadline: "+text))
		if want == nil {
			if err == nil || !strings.Contains(err.Error(), "job.yaml:2:11") {
				t.Errorf("%s: %v, want an error at the value", text, err)
			}
			continue
		}
		if err != nil || !proto.Equal(f.Spec.GetDeadline(), want) {
			t.Fatalf("%s: %v, %v, want %v", text, f, err, want)
		}
		with := sharding.JobIdentity(f.Spec)
		f.Spec.Deadline = nil
		if sharding.JobIdentity(f.Spec) != with {
			t.Errorf("%s changes the identity of results", text)
		}
	}
}
