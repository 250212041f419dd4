// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestJobNames(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		names, model := newJobNames(), map[string][]uint64{}
		for id := range uint64(40) {
			name := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "name")
			if ids := model[name]; len(ids) > 0 && rapid.Bool().Draw(t, "remove") {
				i := rapid.IntRange(0, len(ids)-1).Draw(t, "position")
				names.remove(name, ids[i])
				model[name] = slices.Delete(ids, i, i+1)
			} else {
				names.add(name, id+1)
				model[name] = append(ids, id+1)
			}
			used := 0
			for name, want := range model {
				if got := names.jobs(name); !slices.Equal(got, want) {
					t.Fatalf("jobs named %s: %v, want %v", name, got, want)
				}
				used += min(len(want), 1)
			}
			if n := len(names.unique) + len(names.shared); n != used {
				t.Fatalf("%d names are kept, %d are in use", n, used)
			}
		}
	})
}
