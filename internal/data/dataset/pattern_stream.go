// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/litter"
)

// patternStream is the part of an objectStream for one pattern or URL.
type patternStream struct {
	pattern string

	// mu is for listEnough, since a list may have a name twice.
	mu sync.Mutex
	// stream is nil if remote.List has found all objects at once.
	stream *remote.Stream
	// spans were listed, and no range has their objects yet.
	spans []remote.Span
	// isFound says that listEnough has succeeded.
	isFound, isComplete bool
}

// listEnough returns the objects so far in the order of their keys, once there are enough. With enough 0 it lists all.
func (p *patternStream) listEnough(ctx context.Context, enough int, wantsFirst bool) (objects []remote.Object, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isFound {
		p.stream = remote.OpenStream(ctx, p.pattern)
		p.spans = nil
		p.isComplete = false
	}
	if p.stream != nil || p.isFound {
		err = p.readSpans(enough, wantsFirst)
		objects = p.joinSpans(wantsFirst)
	}
	if remote.NeedsList(err) || (err == nil && len(objects) == 0) { // List also says what the bucket has instead
		if p.stream != nil {
			p.stream.Close()
		}
		objects, err = remote.List(ctx, p.pattern)
		p.stream = nil
		p.spans = []remote.Span{{Objects: objects}}
		p.isComplete = true
	}
	p.isFound = p.isFound || err == nil
	return objects, err
}

func (p *patternStream) readSpans(enough int, wantsFirst bool) error {
	count := len(p.joinSpans(wantsFirst))
	for !p.isComplete && (enough == 0 || count < enough) {
		span, err := p.nextSpan()
		switch {
		case p.isComplete:
		case err != nil:
			return err
		case wantsFirst:
			p.spans = append(p.spans, span)
			count = len(p.joinSpans(wantsFirst))
		default:
			p.spans = append(p.spans, span)
			count += len(span.Objects)
		}
	}
	return nil
}

// joinSpans returns their objects. With wantsFirst it stops at the first range that is not listed yet.
func (p *patternStream) joinSpans(wantsFirst bool) (objects []remote.Object) {
	slices.SortFunc(p.spans, func(a, b remote.Span) int { return strings.Compare(a.After, b.After) })
	listedThrough := ""
	for _, span := range p.spans {
		if wantsFirst && span.After != listedThrough {
			break
		}
		objects = append(objects, span.Objects...)
		listedThrough = span.Through
	}
	return objects
}

// takeListedSpans returns those from before the pause.
func (p *patternStream) takeListedSpans() []remote.Span {
	spans := p.spans
	p.spans = nil
	return spans
}

// nextSpan lists on, and must not be called once isComplete. It returns each further span once, and then io.EOF.
func (p *patternStream) nextSpan() (remote.Span, error) {
	span, err := p.stream.Next()
	p.isComplete = errors.Is(err, io.EOF)
	return span, err
}

// newLitterFilter returns a function that says whether an object is litter for which a pattern does not ask.
func newLitterFilter(dir, pattern string) func(remote.Object) bool {
	isWanted := asksForLitter(dir, pattern)
	return func(o remote.Object) bool { return !isWanted && litter.IsIn(o.Key) }
}
