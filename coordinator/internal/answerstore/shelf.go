// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/job/answername"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// Each stripe caches up to maxCachedLists lists that have at least minCachedAnswers. Shorter ones are read again.
	maxCachedLists   = 8
	minCachedAnswers = 4
	// measurePatience is how long puts wait for the size of a shelf. Listing millions of objects takes minutes.
	measurePatience = 2 * time.Second
)

// shelf has the answers of one user under one limit, for as long as this coordinator leads. It is safe for concurrent use.
type shelf struct {
	objects objstore.Store
	prefix  string
	stripes [256]stripe // by the first byte of a request's digest

	measure sync.Once
	size    atomic.Int64 // in bytes
}

// stripe lets the callers of some requests take turns.
type stripe struct {
	mu    sync.Mutex
	lists map[string]*answerList // by their prefixes
}

// withList calls use with the answers to a request, which nobody else changes meanwhile.
func (s *shelf) withList(ctx context.Context, request []byte, use func(*answerList) error) (err error) {
	stripe := &s.stripes[request[0]]
	stripe.mu.Lock()
	defer stripe.mu.Unlock()
	prefix := s.prefix + formatRequest(request)
	list := stripe.lists[prefix]
	delete(stripe.lists, prefix) // after an error, the store may differ from it
	if list == nil {
		if list, err = loadAnswerList(ctx, s.objects, prefix); err != nil {
			return err
		}
	}
	if err := use(list); err != nil || len(list.entries) < minCachedAnswers {
		return err
	}
	if stripe.lists == nil || len(stripe.lists) == maxCachedLists {
		stripe.lists = map[string]*answerList{}
	}
	stripe.lists[prefix] = list
	return nil
}

// changeAnswer changes the answer of a name, if there is one. A page keeps its age.
func (s *shelf) changeAnswer(ctx context.Context, request []byte, name string, change func(*volleyv1.StoredAnswer)) error {
	return s.withList(ctx, request, func(list *answerList) error {
		for position := range list.entries {
			answer, object, err := list.readAnswer(ctx, position)
			if err != nil {
				return err
			}
			if len(answer.GetSealed()) > 0 && answername.Of(request, answer.GetSealed()) == name {
				answer.PutAt = putTimeOf(answer, object).UnixMilli()
				change(answer)
				growth, err := list.writeAnswer(ctx, position, answer)
				s.size.Add(growth)
				return err
			}
		}
		return nil
	})
}

// measuredSize returns the bytes of the answers, as far as they have been counted.
func (s *shelf) measuredSize(ctx context.Context) int64 {
	s.measure.Do(func() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			size, _ := objstore.SumBytes(ctx, s.objects, s.prefix) // without it, only new answers count
			s.size.Add(size)
		}()
		select {
		case <-done:
		case <-time.After(measurePatience):
		}
	})
	return s.size.Load()
}
