// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestJobsThatOlderProgramsWouldMisread(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		spec           *volleyv1.JobSpec
		format         uint32
		needsNewWorker bool
	}{
		{&volleyv1.JobSpec{Sbatch: &volleyv1.Sbatch{}}, FormatSbatch, true},
		{&volleyv1.JobSpec{Bundles: []*volleyv1.Bundle{{}}}, FormatBundles, true},
		{&volleyv1.JobSpec{Environment: &volleyv1.Environment{Chosen: true}}, FormatEnvironments, true},
		{&volleyv1.JobSpec{Environment: &volleyv1.Environment{}}, FormatEnvironments, false},
	} {
		if got := messageFormat(tt.spec.ProtoReflect()); got != tt.format || needsFormat9(tt.spec) != tt.needsNewWorker {
			t.Errorf("%v: format %d, needs a new worker: %t", tt.spec, got, needsFormat9(tt.spec))
		}
	}
}
