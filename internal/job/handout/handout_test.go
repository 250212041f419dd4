// SPDX-License-Identifier: Apache-2.0

package handout

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRepeatsAndContinues(t *testing.T) {
	t.Parallel()
	shard := new(uint64(0))
	earlier := []*volleyv1.Handout{{Shard: shard, First: 8, Count: 8, Id: 1}}
	for name, tc := range map[string]struct {
		now                *volleyv1.Handout
		repeats, continues bool
	}{
		"a half":         {&volleyv1.Handout{Shard: shard, First: 12, Count: 4, Id: 2}, true, false},
		"the rest":       {&volleyv1.Handout{Shard: shard, First: 15, Count: 8, Id: 1}, false, true},
		"the next batch": {&volleyv1.Handout{Shard: shard, First: 16, Count: 8, Id: 2}, false, false},
		"another shard":  {&volleyv1.Handout{Shard: new(uint64(1)), First: 8, Count: 8, Id: 2}, false, false},
		"whole tasks":    {&volleyv1.Handout{First: 8, Count: 8, Id: 2}, false, false},
	} {
		now := []*volleyv1.Handout{tc.now}
		if Repeats(earlier, now) != tc.repeats || Continues(earlier, now) != tc.continues {
			t.Errorf("%s: repeats: %t, continues: %t", name, Repeats(earlier, now), Continues(earlier, now))
		}
	}
}
