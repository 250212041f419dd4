// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"sort"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

const (
	// maxRanges is how many ranges of keys are listed at once.
	maxRanges = 32
	// serialPages come one after the other, and each further one makes room for another range. A range wastes most of
	// its last page, which would multiply the requests of a short listing.
	serialPages = 2
	// splitsPerPage bounds the ranges that are split off after one page.
	splitsPerPage = 3
)

// ErrNoRanges says that a pattern cannot be listed by ranges of keys, as when the server lists in another order.
var ErrNoRanges = errors.New("the server does not list these objects in the order of their keys")

// Span has all objects whose keys are greater than After and at most Through, in order. An empty bound is none.
// The spans of a listing fit together without gaps. If a pattern has several folders, each bound begins with the number of one.
type Span struct {
	After, Through string
	Objects        []Object
}

// rangeLister lists ranges of keys side by side. The pages of one range come one after the other, so it splits the
// rest of a range whenever there is room for another request.
type rangeLister struct {
	lister lister
	group  *errgroup.Group

	// mu guards the calls of yield and the counts.
	mu             sync.Mutex
	yield          func(Span) error
	running, pages int
	// yieldErr is the first error of yield, which is not called again.
	yieldErr error
}

// listRanges calls yield for one span at a time, in no certain order, until that returns an error.
func listRanges(ctx context.Context, l lister, yield func(Span) error) error {
	if s3store.IsDirectoryBucket(l.bucket) {
		return ErrNoRanges
	}
	r := &rangeLister{lister: l, yield: yield, running: 1}
	r.group, ctx = errgroup.WithContext(ctx)
	r.group.Go(func() error { return r.listRange(ctx, "", "") })
	return r.group.Wait()
}

// listRange lists the keys between two bounds as those of a Span.
func (r *rangeLister) listRange(ctx context.Context, after, through string) error {
	for token := ""; ; {
		page, err := r.lister.getPage(ctx, after, token)
		if err != nil {
			return err
		}
		isOnlyPage := after == "" && token == "" && page.next == ""
		if isOnlyPage {
			sort.Slice(page.objects, func(a, b int) bool { return page.objects[a].Key < page.objects[b].Key })
		} else if !isAscending(after, page.objects) {
			return ErrNoRanges
		}
		span, isLast := cutPage(page, after, through)
		token = page.next
		if len(span.Objects) == 0 && !isLast { // a page of folders
			continue
		}
		if through, err = r.deliver(ctx, span, through, isLast); err != nil || isLast {
			return err
		}
		after = span.Through
	}
}

func isAscending(after string, objects []Object) bool {
	for _, o := range objects {
		if o.Key <= after {
			return false
		}
		after = o.Key
	}
	return true
}

// cutPage returns the part of a page that belongs to its range, and whether the range ends there.
func cutPage(page listPage, after, through string) (span Span, isLast bool) {
	inside := sort.Search(len(page.objects), func(i int) bool { return through != "" && page.objects[i].Key > through })
	span = Span{After: after, Through: through, Objects: page.objects[:inside]}
	if inside < len(page.objects) || page.next == "" {
		return span, true
	}
	if inside > 0 {
		span.Through = span.Objects[inside-1].Key
	}
	return span, inside > 0 && span.Through == through
}

// deliver yields a span, and gives parts of the rest of its range to other goroutines. It returns the range's new end.
func (r *rangeLister) deliver(ctx context.Context, span Span, through string, isLast bool) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.yieldErr == nil {
		r.yieldErr = r.yield(span)
	}
	r.pages++
	if isLast || r.yieldErr != nil {
		r.running--
		return through, r.yieldErr
	}
	room := min(r.pages-serialPages, maxRanges) - r.running
	for _, bound := range chooseBounds(len(r.lister.prefix), span, through, min(room, splitsPerPage)) {
		end := through
		r.running++
		r.group.Go(func() error { return r.listRange(ctx, bound, end) })
		through = bound
	}
	return through, nil
}

// chooseBounds returns up to so many keys between a span and the end of its range, the greatest first. Each is a
// beginning of the span's last key with its last character raised by one: after 2024/03/x come 3, 21, 203, 2025 and so on.
// They stop where the span's keys differ, since a range beyond that would have less than a page.
func chooseBounds(prefixLength int, span Span, through string, most int) (bounds []string) {
	first := span.Objects[0].Key
	last := span.Through
	for i := prefixLength; i < min(len(first), len(last)) && first[i] == last[i] && len(bounds) < most; i++ {
		mayHaveSuccessor := ' ' <= last[i] && last[i] < '~' && last[i] != '9'
		if bound := last[:i] + string(last[i]+1); mayHaveSuccessor && (through == "" || bound < through) {
			bounds = append(bounds, bound)
		}
	}
	return bounds
}
