// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestLimitsMemorySum(t *testing.T) {
	t.Parallel()
	kind := []string{memorySumRule}
	for name, tt := range map[string]struct {
		spec *volleyv1.JobSpec
		want bool
	}{
		"a job without a rule": {&volleyv1.JobSpec{}, false},
		"the default rule":     {&volleyv1.JobSpec{WarningRules: &volleyv1.WarningRules{Error: kind}}, true},
		"the user's own rule":  {&volleyv1.JobSpec{WarningRules: &volleyv1.WarningRules{Warn: kind, Error: []string{finding.AllKinds}}}, false},
		"a batch script":       {&volleyv1.JobSpec{BatchScript: &volleyv1.BatchScript{}}, true},
	} {
		tt.spec.Resources = &volleyv1.Resources{MemoryBytes: 1 << 30}
		if got := limitsOf(tt.spec).SampleMemory; got != tt.want {
			t.Errorf("%s: %t; want %t", name, got, tt.want)
		}
	}
}
