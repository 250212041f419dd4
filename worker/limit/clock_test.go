// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestMappingError: the mapping is never further off than it says, however unequal the
// two ways of an exchange are.
func TestMappingError(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(60, 200)) {
		r := rand.New(rand.NewPCG(seed, 0))
		ppm, offset := r.Int64N(2*maxDriftPPM+1)-maxDriftPPM, upTo(r, 1000*time.Hour)-500*time.Hour
		now := clock.Moment(time.Hour)
		begin := now
		there := func() int64 {
			d := now.Sub(begin)
			return int64(time.Duration(begin) + offset + d + d*time.Duration(ppm)/1_000_000)
		}
		var c clockMapping
		for range 50 {
			m := &volleyv1.PermitResponse{Sent: int64(now)}
			now = now.Add(upTo(r, 10*time.Millisecond))
			m.Now = there()
			if r.IntN(2) > 0 {
				now = now.Add(upTo(r, 10*time.Millisecond))
			}
			c.update(m, now)
			for range 3 {
				now = now.Add(upTo(r, 10*time.Second))
				off := now.Sub(c.toLocal(there())).Abs()
				if may := c.errorAt(now) + time.Microsecond; off > may { // what is rounded
					t.Fatalf("seed %d: %s off, said to be %s at most", seed, off, may)
				}
			}
		}
	}
}
