// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"fmt"
	"iter"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Space is a parameter space; immutable, safe for concurrent use. The order
// of its points is described with the package. With an adaptive sampler they are random
// examples, for checks: the tasks get those of a SearchSpace.
type Space struct {
	sampler     volleyv1.Sampler
	names       *paramNameTable
	axes        []axis
	whens       []*expression
	excludes    []*expression // already applied; kept for IdleConditions
	conditional []int         // parameters with a `when`, in topological order
	size        uint64

	factors []gridFactor // GRID
	table   []Value      // LIST, FILE: row-major
	columns int          // of the table; the axes after them are crossed with its rows

	// RANDOM, SOBOL, LHS.
	streams     []randomStream
	draws, reps uint64
	// starts are the first draws, with all their values and before `when` is applied.
	starts [][]Value
	// startValues has by parameter the given values of starts, by how a point writes them. They may be off the axis.
	startValues []map[string]Value

	// When filtered, point i is row or candidate kept[i].
	// Invariant: ascending, below MaxCombinations.
	filtered bool
	kept     []uint32
}

// Len is the number of points, at least 1.
func (s *Space) Len() uint64 { return s.size }

// Names returns all parameters in the order of declaration, including those
// that some points lack.
func (s *Space) Names() []string { return slices.Clone(s.names.list) }

// At returns point i in O(parameters); an error when i >= Len.
func (s *Space) At(i uint64) (Point, error) {
	var p Point
	err := s.Decode(i, &p)
	return p, err
}

// Decode is At for a reused point. It overwrites p's values, which invalidates
// copies of p, and does not allocate if p came from the same space.
func (s *Space) Decode(i uint64, p *Point) error {
	if i >= s.size {
		return fmt.Errorf("point %d of %d: %w", i, s.size, ErrIndex)
	}
	if p.names != s.names {
		p.names, p.values = s.names, make([]Value, len(s.names.list))
	}
	if s.factors != nil {
		for k := len(s.factors) - 1; k >= 0; k-- {
			u := &s.factors[k]
			q := i / u.n
			u.decode(s.axes, i-q*u.n, p.values)
			i = q
		}
		return nil
	}
	if s.filtered {
		i = uint64(s.kept[i])
	}
	if s.streams != nil {
		s.writeCandidate(i, p.values)
	} else {
		s.writeRow(i, p.values)
	}
	s.applyWhen(p.values)
	return nil
}

// Points iterates over the points from index first on. A yielded point is
// only valid until the next one.
func (s *Space) Points(first uint64) iter.Seq2[uint64, Point] {
	return func(yield func(uint64, Point) bool) {
		var p Point
		for i := first; i < s.size; i++ {
			if err := s.Decode(i, &p); err != nil || !yield(i, p) {
				return
			}
		}
	}
}

// applyWhen removes the parameters whose condition does not hold.
func (s *Space) applyWhen(values []Value) {
	for _, p := range s.conditional {
		if !s.whens[p].isTrue(values) {
			values[p] = Value{}
		}
	}
}

// writeRow writes the values of row i, before `when` is applied.
func (s *Space) writeRow(i uint64, values []Value) {
	if s.table != nil {
		for p := len(s.axes) - 1; p >= s.columns; p-- {
			a := &s.axes[p]
			values[p] = a.value(i % a.n)
			i /= a.n
		}
		copy(values[:s.columns], s.table[int(i)*s.columns:])
		return
	}
	for p := range s.axes {
		values[p] = s.axes[p].value(i)
	}
}

// writeCandidate writes the values of candidate c, before `when` is applied.
func (s *Space) writeCandidate(c uint64, values []Value) {
	draw, rep := c, uint64(0)
	if s.reps > 1 {
		draw, rep = c/s.reps, c%s.reps
	}
	for p := range s.axes {
		if s.axes[p].shape != shapeRepeat {
			values[p] = s.drawnValue(p, draw)
		}
	}
	s.writeRepetition(rep, values)
}

// writeRepetition writes the counters of repetition rep, the last one fastest.
func (s *Space) writeRepetition(rep uint64, values []Value) {
	for p := len(s.axes) - 1; p >= 0; p-- {
		if a := &s.axes[p]; a.shape == shapeRepeat {
			values[p] = IntValue(int64(rep % a.n))
			rep /= a.n
		}
	}
}

// drawnValue is the value of a sampled parameter in one draw.
func (s *Space) drawnValue(p int, draw uint64) Value {
	if draw < uint64(len(s.starts)) {
		return s.starts[draw][p]
	}
	draw -= uint64(len(s.starts)) // so the drawn points are those of a sweep without start points
	st := &s.streams[p]
	var x uint64
	switch s.sampler {
	case volleyv1.Sampler_SAMPLER_SOBOL:
		x = st.sobol.at(draw) ^ st.shift
	case volleyv1.Sampler_SAMPLER_LHS:
		x = stratum(st.perm.at(draw), s.draws, philox(st.key, draw, 0))
	default:
		x = philox(st.key, draw, 0)
	}
	return s.axes[p].draw(x)
}
