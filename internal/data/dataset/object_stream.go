// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// minStreamedObjects is how many loose objects make a source large.
	minStreamedObjects = 20_000
	// minListedForHead is how many objects decide the format of a source with BuildOptions.FirstRecords.
	minListedForHead = 1000
	// maxStreamedNames is how many patterns or URLs a list may have. Each paused one holds some pages.
	maxStreamedNames = 256
)

// objectStream is the listing of a source in S3, which pauses once it has enough objects to tell what the records are.
type objectStream struct {
	// enough is that number. With wantsFirst only the objects with the lowest keys count.
	enough     int
	wantsFirst bool

	// mu guards what follows while the names of a list are looked up.
	mu        sync.Mutex
	byPattern map[string]*patternStream
	// names is how many the source has. They share `enough`.
	names int
}

type objectStreamKey struct{}

// listSource is listFiles for Build. If it returns a stream, the listing has only some objects of that.
func listSource(ctx context.Context, dir string, m *volleyv1.Map, o BuildOptions) (listing, *objectStream, error) {
	s := &objectStream{enough: int(limitOr(o.StreamObjects, minStreamedObjects)), byPattern: map[string]*patternStream{}, names: 1}
	isOneName := m.GetOverList() == "" && !numberRange.MatchString(m.GetOver())
	switch {
	case isOneName && o.FirstRecords > 0:
		s.enough = int(min(o.FirstRecords, math.MaxInt32)) + minListedForHead
		s.wantsFirst = true
	case !fitsUnits(m, o):
		found, err := listFiles(ctx, dir, m)
		return found, nil, err
	}
	ctx = context.WithValue(ctx, objectStreamKey{}, s)
	listAgain := func() (listing, error) {
		s.names = 1
		return listFiles(ctx, dir, m)
	}
	found, err := listFiles(ctx, dir, m)
	hasShortNames := s.names > 1 && s.countListed() < s.enough // with fewer objects than their share
	if err == nil && s.isPaused() && hasShortNames {
		wanted := s.enough
		s.enough *= s.names
		found, err = listAgain()
		s.enough = wanted
	}
	isDecided := slices.Contains([]volleyv1.MapFormat{formatFiles, formatSamples, formatParquet}, found.format)
	isLarge := !s.wantsFirst && s.names <= maxStreamedNames && s.countListed() >= s.enough
	hasManyObjects := err == nil && isLarge && found.format == formatFiles
	switch {
	case !s.isPaused():
	case err != nil && s.names == 1:
	case err == nil && s.wantsFirst && isDecided: // tables of text may be the first few among other files
	case hasManyObjects && !s.mayInterleave() && o.MayPlanUnits(false):
		return found, s, nil
	default: // the first objects of several names may also be of other kinds than all of them
		s.enough = 0
		found, err = listAgain()
	}
	s.close()
	return found, nil, err
}

// noteNames tells the stream of listSource, if any, that a list with so many is about to be looked up.
func noteNames(ctx context.Context, count int) {
	if s, _ := ctx.Value(objectStreamKey{}).(*objectStream); s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.names += count - 1 // they take the place of one
	}
}

// listObjects is remote.List, or takes the objects from the stream of listSource.
func listObjects(ctx context.Context, pattern string) ([]remote.Object, error) {
	s, _ := ctx.Value(objectStreamKey{}).(*objectStream)
	if s == nil {
		return remote.List(ctx, pattern)
	}
	p, enough := s.findPattern(pattern)
	if p == nil {
		return remote.List(ctx, pattern)
	}
	return p.listEnough(ctx, enough, s.wantsFirst)
}

// findPattern returns its listing and its share of `enough`. If the source has too many names, it makes no further listing.
func (s *objectStream) findPattern(pattern string) (p *patternStream, enough int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names > maxStreamedNames {
		return s.byPattern[pattern], 0
	}
	if s.byPattern[pattern] == nil {
		s.byPattern[pattern] = &patternStream{pattern: pattern}
	}
	return s.byPattern[pattern], (s.enough + s.names - 1) / s.names
}

func (s *objectStream) isPaused() bool {
	return slices.ContainsFunc(s.listPatterns(), func(p *patternStream) bool { return !p.isComplete })
}

// mayInterleave reports whether a key of one pattern may lie between two of another. Their ranges would have no order.
func (s *objectStream) mayInterleave() bool {
	patterns := s.listPatterns()
	for i, p := range patterns {
		if slices.ContainsFunc(patterns[:i], func(other *patternStream) bool { return mayOverlap(p.pattern, other.pattern) }) {
			return true
		}
	}
	return false
}

func (s *objectStream) countListed() (count int) {
	for _, p := range s.byPattern {
		for _, span := range p.spans {
			count += len(span.Objects)
		}
	}
	return count
}

// listPatterns returns those that have objects, in the order of their texts.
func (s *objectStream) listPatterns() (patterns []*patternStream) {
	for _, text := range slices.Sorted(maps.Keys(s.byPattern)) {
		if p := s.byPattern[text]; p.isFound {
			patterns = append(patterns, p)
		}
	}
	return patterns
}

// close accepts nil. It may be called from any goroutine once listSource has returned.
func (s *objectStream) close() {
	if s == nil {
		return
	}
	for _, p := range s.byPattern {
		if p.stream != nil {
			p.stream.Close()
		}
	}
}
