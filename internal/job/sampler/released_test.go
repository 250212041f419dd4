// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"crypto/sha256"
	"fmt"
	"math"
	"strings"
	"testing"
)

// The digests are of the points that the released sampler has drawn. They never change.
func TestTPEDrawsWhatItWasReleasedWith(t *testing.T) {
	t.Parallel()
	const all = rateParam + depthParam + optParam
	plain := func(p testPoint) Result { return lossOf(math.Abs(p.Depth-5) + p.LR + p.Seed) }
	for name, tt := range map[string]struct {
		params string
		train  func(testPoint) Result
		want   string
	}{
		"repeats":      {all + seedParam, plain, "d15cfd8e2ecc0b50"},
		"start points": {all + `start_points {columns: "depth" cells {int_value: 25}}`, plain, "8c5db3ef5e3a6abc"},
		"conditions":   {optParam + `params {name: "depth" int_range {min: 1 max: 20} when: 'opt == "a"'} exclude: 'opt == "c"'`, plain, "6ba6be3247b53816"},
		"failed, stopped and per value": {all, func(p testPoint) Result {
			return Result{HasLoss: p.Depth < 17, Loss: p.LR, StoppedAt: uint64(p.Depth) % 3, Value: p.Opt}
		}, "b5cd734cb956b905"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			texts, _, _ := runTrials(t, newTestSearch(t, withTPE+tt.params, 7, nil), 60, tt.train)
			if got := fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.Join(texts, "\n")))); got != tt.want {
				t.Errorf("the digest is %s, want %s", got, tt.want)
			}
		})
	}
}
