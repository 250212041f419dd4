// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"
)

func TestHintsForDistributionsOfOtherTunersLoad(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"uniform", "log_uniform", "randint", "grid_search", "categorical"} {
		_, rest, _ := strings.Cut(foreignKeyHint(key, "sweep.params.optimizer.lr"), "`")
		advice, _, ok := strings.Cut(rest, "`")
		if !ok {
			t.Fatalf("%s has no hint", key)
		}
		loadIn(t, t.TempDir(), "run: echo {x}\nsweep: {sampler: random, points: 2, params: {x: {"+advice+"}}}\n", Options{})
	}
}
