// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestRankLines: every line has its rank, and no line is of two.
func TestRankLines(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	l := &RankLines{w: &b, prefix: RankPrefix}
	for _, p := range []struct {
		rank uint64
		text string
	}{{0, "a\nb\n"}, {3, "c"}, {3, "d\n"}, {1, "cut"}, {0, "e\n"}, {1, "rest\n"}, {2, ""}, {2, "\n"}, {11, "end"}} {
		if err := l.WriteRank(p.rank, []byte(p.text)); err != nil {
			t.Fatal(err)
		}
	}
	l.End()
	l.End()
	if diff := cmp.Diff("[0] a\n[0] b\n[3] cd\n[1] cut\n[0] e\n[1] rest\n[2] \n[11] end\n", b.String()); diff != "" {
		t.Error(diff)
	}
}
