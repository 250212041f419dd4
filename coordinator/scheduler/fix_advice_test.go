// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFixAdviceNamesWhatToFix(t *testing.T) {
	t.Parallel()
	exit := new(int32(1))
	for name, c := range map[string]struct {
		file    string
		failure *volleyv1.FailureGroup
		want    string
	}{
		"exception":     {"job.yaml", &volleyv1.FailureGroup{ExitCode: exit, StatusReason: why.Exited}, "fix the program"},
		"timeout":       {"job.yaml", &volleyv1.FailureGroup{ExitCode: exit, StatusReason: why.TimedOut}, "fix the job file"},
		"out of memory": {"job.yaml", &volleyv1.FailureGroup{ExitCode: exit, StatusReason: why.Exited, Reason: why.OutOfMemory}, "fix the job file"},
		"no file":       {"", &volleyv1.FailureGroup{StatusReason: why.NotStarted}, "fix the cause"},
	} {
		spec := &volleyv1.JobSpec{Provenance: &volleyv1.Provenance{JobFile: c.file}}
		if got := fixAdvice(spec, []*volleyv1.FailureGroup{c.failure}); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
