// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/litter"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// minStreamedObjects is how many loose objects make a source large.
	minStreamedObjects = 20_000
	// minListedForHead is how many objects decide the format of a source with BuildOptions.FirstRecords.
	minListedForHead = 1000
)

// objectStream is the listing of a pattern in S3, which pauses once it has enough objects to tell what the records are.
type objectStream struct {
	// enough is that number. With wantsFirst only the objects with the lowest keys count.
	enough     int
	wantsFirst bool

	pattern string
	stream  *remote.Stream
	// spans were listed and not yet taken.
	spans      []remote.Span
	isComplete bool
}

type objectStreamKey struct{}

// listSource is listFiles for Build. If it returns a stream, the listing has only some objects of that.
func listSource(ctx context.Context, dir string, m *volleyv1.Map, o BuildOptions) (listing, *objectStream, error) {
	s := &objectStream{enough: int(limitOr(o.StreamObjects, minStreamedObjects))}
	isOneName := m.GetOverList() == "" && !numberRange.MatchString(m.GetOver())
	switch {
	case isOneName && o.FirstRecords > 0:
		s.enough = int(min(o.FirstRecords, math.MaxInt32)) + minListedForHead
		s.wantsFirst = true
	case !isOneName || !fitsUnits(m, o):
		found, err := listFiles(ctx, dir, m)
		return found, nil, err
	}
	ctx = context.WithValue(ctx, objectStreamKey{}, s)
	found, err := listFiles(ctx, dir, m)
	isDecided := slices.Contains([]volleyv1.MapFormat{formatFiles, formatSamples, formatParquet}, found.format)
	switch {
	case err != nil, !s.isPaused():
	case s.wantsFirst && isDecided: // tables of text may be the first few among other files
	case !s.wantsFirst && found.format == formatFiles && o.MayPlanUnits(false):
		return found, s, nil
	default:
		s.enough = 0
		found, err = listFiles(ctx, dir, m)
	}
	s.close()
	return found, nil, err
}

// listObjects is remote.List, or takes the objects from the stream of listSource.
func listObjects(ctx context.Context, pattern string) ([]remote.Object, error) {
	s, _ := ctx.Value(objectStreamKey{}).(*objectStream)
	if s != nil && s.stream == nil {
		s.pattern = pattern
		s.stream = remote.OpenStream(ctx, pattern)
	}
	if s == nil || s.stream == nil || s.pattern != pattern {
		return remote.List(ctx, pattern)
	}
	objects, err := s.listEnough()
	if remote.NeedsList(err) || (err == nil && len(objects) == 0) { // List also says what the bucket has instead
		s.close()
		s.stream = nil
		s.spans = nil
		return remote.List(ctx, pattern)
	}
	return objects, err
}

func (s *objectStream) isPaused() bool { return s.stream != nil && !s.isComplete }

// listEnough returns the objects so far in the order of their keys, once there are enough. With enough 0 it lists all.
func (s *objectStream) listEnough() ([]remote.Object, error) {
	count := 0
	for !s.isComplete && (s.enough == 0 || count < s.enough) {
		span, err := s.stream.Next()
		s.isComplete = errors.Is(err, io.EOF)
		switch {
		case s.isComplete:
		case err != nil:
			return nil, err
		case s.wantsFirst:
			s.spans = append(s.spans, span)
			count = len(s.joinSpans())
		default:
			s.spans = append(s.spans, span)
			count += len(span.Objects)
		}
	}
	return s.joinSpans(), nil
}

// joinSpans returns their objects. With wantsFirst it stops at the first range that is not listed yet.
func (s *objectStream) joinSpans() (objects []remote.Object) {
	slices.SortFunc(s.spans, func(a, b remote.Span) int { return strings.Compare(a.After, b.After) })
	for i, span := range s.spans {
		if s.wantsFirst && i > 0 && span.After != s.spans[i-1].Through {
			break
		}
		objects = append(objects, span.Objects...)
	}
	return objects
}

// takeListedSpans returns those from before the pause, without litter.
func (s *objectStream) takeListedSpans(dir string) (spans []remote.Span) {
	for _, span := range s.spans {
		spans = append(spans, s.dropLitter(span, dir))
	}
	s.spans = nil
	return spans
}

// nextSpan lists on. It returns each further span once, without litter, and then io.EOF.
func (s *objectStream) nextSpan(dir string) (remote.Span, error) {
	span, err := s.stream.Next()
	return s.dropLitter(span, dir), err
}

func (s *objectStream) dropLitter(span remote.Span, dir string) remote.Span {
	if !asksForLitter(dir, s.pattern) {
		span.Objects = slices.DeleteFunc(span.Objects, func(o remote.Object) bool { return litter.IsIn(o.Key) })
	}
	return span
}

// close accepts nil.
func (s *objectStream) close() {
	if s != nil && s.stream != nil {
		s.stream.Close()
	}
}
