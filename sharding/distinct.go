// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxDistinct is the number of points up to which Distinct looks for repetitions.
const MaxDistinct = 1 << 16

// Distinct returns the points of a random, Sobol or Latin hypercube sweep with space s as
// rows without duplicates: each duplicate is replaced by the next new draw. rows is nil if
// nothing repeats, or could only by rare chance. all says that there are fewer rows than
// asked for, because the space has no more points. It is applied before submission: the
// points of an existing job never change.
func Distinct(sw *volleyv1.Sweep, s *Space) (rows *volleyv1.Table, all bool) {
	want := s.Len()
	if !isSampled(sw.GetSampler()) || want > MaxDistinct {
		return nil, false
	}
	for p, a := range s.axes {
		if a.shape == shapeFloat && a.n == 0 && a.multiple == 0 && s.whens[p] == nil {
			if len(s.starts) == 0 { // one of an earlier search may be drawn again
				return nil, false // continuous
			}
		}
	}
	d := distinctPoints{seen: make(map[ID]bool, want), rows: newEmptyTable(s)}
	if d.add(s, want); d.count() == want {
		return nil, false
	}
	sw = proto.CloneOf(sw)
	sw.StartupPoints = 0
	if IsAdaptiveSampler(sw.Sampler) {
		sw.Sampler = volleyv1.Sampler_SAMPLER_RANDOM
	}
	grid := proto.CloneOf(sw)
	grid.StartPoints = nil
	grid.Sampler, grid.Points, grid.Seed = volleyv1.Sampler_SAMPLER_GRID, 0, 0
	every, err := NewSpace(grid)
	if err == nil { // else some parameter has no steps
		want = min(want, min(want, every.Len())+uint64(len(s.starts))*s.reps)
	}
	more := proto.CloneOf(sw)
	if more.Sampler == volleyv1.Sampler_SAMPLER_LHS { // a larger hypercube has entirely different points
		more.Sampler = volleyv1.Sampler_SAMPLER_RANDOM
	}
	for range 3 {
		more.Points *= 2
		next, err := NewSpace(more)
		if err != nil || d.count() >= want {
			break
		}
		d.add(next, want)
	}
	if every != nil { // drawing the last few would take too long
		d.add(every, want)
	}
	return d.rows, d.count() < s.Len()
}

// distinctPoints collects points without duplicates.
type distinctPoints struct {
	seen map[ID]bool
	rows *volleyv1.Table
}

func (d *distinctPoints) count() uint64 { return uint64(len(d.seen)) }

// add adds the new points of a space until there are want.
func (d *distinctPoints) add(s *Space, want uint64) {
	for _, p := range s.Points(0) {
		if d.count() >= want {
			return
		}
		id := ParamsIdentity(p)
		if d.seen[id] {
			continue
		}
		d.seen[id] = true
		for _, v := range p.values {
			d.rows.Cells = append(d.rows.Cells, v.Proto())
		}
	}
}
