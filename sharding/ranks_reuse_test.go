// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOnlyAutoSharingKeepsResults(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		a, b         string
		ranksPerNode uint32
		want         bool
	}{
		{"false", "true", 1, false},
		{"false", "auto", 1, true},
		{"true", "auto", 1, true},
		{"false", "auto", 2, false},
		{"true", "auto", 2, true},
	} {
		jobWith := func(shareFiles string) *volleyv1.JobSpec {
			m := &volleyv1.MultiNode{Nodes: 2, RanksPerNode: tt.ranksPerNode, ShareFiles: shareFiles != "false", AutoShareFiles: shareFiles == "auto"}
			return &volleyv1.JobSpec{MultiNode: m}
		}
		if HaveSameRanks(jobWith(tt.a), jobWith(tt.b)) != tt.want || HaveSameRanks(jobWith(tt.b), jobWith(tt.a)) != tt.want {
			t.Errorf("%+v", tt)
		}
	}
}
