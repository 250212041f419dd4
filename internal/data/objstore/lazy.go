// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"io"
	"iter"
)

// lazyStore opens its store at the first call, and again at each call until that has succeeded.
type lazyStore struct {
	open func(context.Context) (Store, error)
	// opened holds the store, or nil. It is empty while a call opens it.
	opened chan Store
}

// OpenLazily returns a store for a caller that has to go on while open blocks or fails.
func OpenLazily(open func(context.Context) (Store, error)) Store {
	l := &lazyStore{open, make(chan Store, 1)}
	l.opened <- nil
	return l
}

func (l *lazyStore) awaitOpen(ctx context.Context) (s Store, err error) {
	select {
	case s = <-l.opened:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s == nil {
		if s, err = l.open(ctx); err != nil {
			s = nil
		}
	}
	l.opened <- s
	return s, err
}

func (l *lazyStore) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, Object, error) {
	s, err := l.awaitOpen(ctx)
	if err != nil {
		return nil, Object{}, err
	}
	return s.Get(ctx, key, offset, n)
}

func (l *lazyStore) Put(ctx context.Context, key string, body io.ReadSeeker, cond Condition) (Object, error) {
	s, err := l.awaitOpen(ctx)
	if err != nil {
		return Object{}, err
	}
	return s.Put(ctx, key, body, cond)
}

func (l *lazyStore) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	s, err := l.awaitOpen(ctx)
	if err != nil {
		return func(yield func(Object, error) bool) { yield(Object{}, err) }
	}
	return s.List(ctx, prefix)
}

func (l *lazyStore) Delete(ctx context.Context, keys ...string) error {
	s, err := l.awaitOpen(ctx)
	if err != nil {
		return err
	}
	return s.Delete(ctx, keys...)
}
