// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
)

// maxRelistedObjects is about as many as an exact plan can have.
const maxRelistedObjects = 1 << 23

// rangeSource makes ranges of the objects of one pattern.
type rangeSource struct {
	stream   *patternStream
	isLitter func(remote.Object) bool
	cutter   *rangeCutter
	// cutKeys are hashes of the keys in the ranges so far, up to maxRelistedObjects: see listAgain.
	cutKeys     []uint64
	hasRelisted bool
}

// newRangeSources returns one for each pattern of a paused listing. Their cutters have what was listed.
func newRangeSources(s *objectStream, dir string, divisor uint64) (sources []*rangeSource) {
	for _, p := range s.listPatterns() {
		source := &rangeSource{stream: p, isLitter: newLitterFilter(dir, p.pattern), cutter: newRangeCutter(divisor)}
		for _, span := range p.takeListedSpans() {
			source.addSpan(span)
		}
		sources = append(sources, source)
	}
	return sources
}

func (s *rangeSource) addSpan(span remote.Span) {
	span.Objects = slices.DeleteFunc(span.Objects, s.isLitter)
	s.cutter.addSpan(span)
}

// hasRange reports whether nextRange has one without listing on.
func (s *rangeSource) hasRange() bool { return len(s.cutter.complete) > 0 }

// nextRange lists on until a range is complete, and returns its objects in order. After the last it returns io.EOF.
func (s *rangeSource) nextRange(ctx context.Context) ([]listedFile, error) {
	for !s.hasRange() {
		if s.hasRelisted || s.stream.isComplete {
			s.cutKeys = nil
			return nil, io.EOF
		}
		span, err := s.stream.nextSpan()
		if errors.Is(err, remote.ErrNoRanges) && len(s.cutKeys) < maxRelistedObjects {
			span, err = s.listAgain(ctx)
		}
		switch {
		case errors.Is(err, io.EOF):
		case err != nil:
			return nil, err
		default:
			s.addSpan(span)
		}
	}
	files := s.cutter.complete[0]
	s.cutter.complete = slices.Delete(s.cutter.complete, 0, 1)
	for _, f := range files[:min(len(files), maxRelistedObjects-len(s.cutKeys))] {
		s.cutKeys = append(s.cutKeys, xxhash.Sum64String(f.name))
	}
	return files, nil
}

// listAgain is for a server that turns out to list in an order of its own, as gateways to file systems do. It starts a
// new cutter, and returns all objects that no range has yet.
func (s *rangeSource) listAgain(ctx context.Context) (remote.Span, error) {
	objects, err := remote.List(ctx, s.stream.pattern)
	slices.Sort(s.cutKeys)
	objects = slices.DeleteFunc(objects, func(o remote.Object) bool {
		_, isCut := slices.BinarySearch(s.cutKeys, xxhash.Sum64String(o.Key))
		return isCut
	})
	s.cutter = newRangeCutter(s.cutter.divisor)
	s.hasRelisted = err == nil
	return remote.Span{Objects: objects}, err
}
