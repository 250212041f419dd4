// SPDX-License-Identifier: Apache-2.0

package objstoretest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// ErrInjected is what calls fail with on purpose. It is not permanent.
var ErrInjected = errors.New("injected fault")

// Faults gives the probability of each fault, among the calls to which it applies.
type Faults struct {
	// Before: a call fails, and has done nothing; a Delete of several, half of it.
	Before float64
	// After: a Put or Delete is done, and fails: the answer was lost.
	After float64
	// Refused: a Put under a condition is done, and returns ErrCondition: the answer was
	// lost, and a second try has met what the first had written.
	Refused float64
	// Broken: the body of a Get fails half-way.
	Broken float64
	// Cut: a List fails half-way.
	Cut float64
	// Lagging: a List shows the state at the start of the previous List. S3 is consistent, but not
	// every compatible server is.
	Lagging float64
	// Slow: a call waits first, for up to Delay.
	Slow  float64
	Delay time.Duration
}

// Faulty is a store with faults. What happens to a call depends on the seed, on what is
// called with which key, and on how often that was called before; so it is the same in
// every run, however goroutines take turns. Only Lagging depends on the order of calls.
type Faulty struct {
	store  objstore.Store
	seed   uint64
	faults Faults

	mu    sync.Mutex
	calls map[string]uint64
	// known holds the objects written through this wrapper; created and deleted are the changes since
	// the last List began.
	known   map[string]objstore.Object
	created map[string]bool
	deleted map[string]objstore.Object
}

// NewFaulty wraps a store.
func NewFaulty(s objstore.Store, seed uint64, faults Faults) *Faulty {
	return &Faulty{
		store: s, seed: seed, faults: faults, calls: make(map[string]uint64), known: make(map[string]objstore.Object),
		created: make(map[string]bool), deleted: make(map[string]objstore.Object),
	}
}

// callFaults holds the faults drawn for one call.
type callFaults struct{ before, after, refused, broken, cut, lagging bool }

// drawFaults decides about a call, and waits if it is a slow one.
func (f *Faulty) drawFaults(ctx context.Context, op, key string) (callFaults, error) {
	name := op + " " + key
	f.mu.Lock()
	f.calls[name]++
	n := f.calls[name]
	f.mu.Unlock()
	r := rand.New(rand.NewPCG(f.seed, xxhash.Sum64String(name)+n))
	// Every fault draws a number, so that changing one rate does not affect the others.
	is := func(share float64) bool { return r.Float64() < share }
	out := callFaults{is(f.faults.Before), is(f.faults.After), is(f.faults.Refused), is(f.faults.Broken), is(f.faults.Cut), is(f.faults.Lagging)}
	if slow, part := is(f.faults.Slow), r.Float64(); slow {
		timer := time.NewTimer(time.Duration(part * float64(f.faults.Delay)))
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
			return out, fmt.Errorf("%s: %w", name, ctx.Err())
		}
	}
	if out.before {
		return out, fmt.Errorf("%s: %w before it was done", name, ErrInjected)
	}
	return out, nil
}

// Get implements objstore.Store.
func (f *Faulty) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, objstore.Object, error) {
	now, err := f.drawFaults(ctx, "get", key)
	if err != nil {
		return nil, objstore.Object{}, err
	}
	body, obj, err := f.store.Get(ctx, key, offset, n)
	if err == nil && now.broken {
		left := max(0, obj.Size-offset)
		if n >= 0 {
			left = min(left, n)
		}
		half := io.MultiReader(io.LimitReader(body, left/2), failing{fmt.Errorf("get %s: %w in the body", key, ErrInjected)})
		body = struct {
			io.Reader
			io.Closer
		}{half, body}
	}
	return body, obj, err
}

type failing struct{ err error }

func (r failing) Read([]byte) (int, error) { return 0, r.err }

// Put implements objstore.Store.
func (f *Faulty) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	now, err := f.drawFaults(ctx, "put", key)
	if err != nil {
		return objstore.Object{}, err
	}
	obj, err := f.store.Put(ctx, key, body, cond)
	if err != nil {
		return obj, err
	}
	f.mu.Lock()
	if _, there := f.known[key]; !there {
		f.created[key] = true
	}
	f.known[key] = objstore.Object{Key: key, Size: obj.Size, Changed: time.Now()}
	f.mu.Unlock()
	switch {
	case now.refused && cond != objstore.Condition{}:
		return objstore.Object{}, fmt.Errorf("put %s: %w (%w after it was done)", key, objstore.ErrCondition, ErrInjected)
	case now.after:
		return objstore.Object{}, fmt.Errorf("put %s: %w after it was done", key, ErrInjected)
	}
	return obj, nil
}

// Delete implements objstore.Store.
func (f *Faulty) Delete(ctx context.Context, keys ...string) error {
	if len(keys) == 0 {
		return f.store.Delete(ctx)
	}
	now, fault := f.drawFaults(ctx, "delete", keys[0])
	if fault != nil {
		keys = keys[:len(keys)/2]
		if !now.before {
			return fault // the context has ended
		}
	}
	if err := f.store.Delete(ctx, keys...); err != nil {
		return err
	}
	f.mu.Lock()
	for _, key := range keys {
		if obj, there := f.known[key]; there && !f.created[key] {
			f.deleted[key] = obj
		}
		delete(f.known, key)
		delete(f.created, key)
	}
	f.mu.Unlock()
	if fault == nil && now.after {
		fault = fmt.Errorf("delete %s: %w after it was done", keys[0], ErrInjected)
	}
	return fault
}

// List implements objstore.Store.
func (f *Faulty) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		now, err := f.drawFaults(ctx, "list", prefix)
		if err != nil {
			yield(objstore.Object{}, err)
			return
		}
		objects, err := f.listAll(ctx, prefix, now.lagging)
		if now.cut {
			objects, err = objects[:len(objects)/2], fmt.Errorf("list %s: %w half-way", prefix, ErrInjected)
		}
		for _, obj := range objects {
			if !yield(obj, nil) {
				return
			}
		}
		if err != nil {
			yield(objstore.Object{}, err)
		}
	}
}

// listAll returns a whole listing; if lagging, as it was when the previous one began.
func (f *Faulty) listAll(ctx context.Context, prefix string, lagging bool) ([]objstore.Object, error) {
	f.mu.Lock()
	created, deleted := f.created, f.deleted
	f.created, f.deleted = make(map[string]bool), make(map[string]objstore.Object)
	f.mu.Unlock()

	var objects []objstore.Object
	for obj, err := range f.store.List(ctx, prefix) {
		if err != nil {
			return objects, err
		}
		if !lagging || !created[obj.Key] && deleted[obj.Key].Key == "" {
			objects = append(objects, obj)
		}
	}
	if lagging {
		for key, obj := range deleted {
			if strings.HasPrefix(key, prefix) {
				objects = append(objects, obj)
			}
		}
		slices.SortFunc(objects, func(a, b objstore.Object) int { return cmp.Compare(a.Key, b.Key) })
	}
	return objects, nil
}
