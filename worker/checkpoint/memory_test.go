// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// memory is a store with a clock that the test sets.
type memory struct {
	mu      sync.Mutex
	time    time.Time
	n       int
	objects map[string]stored
	// followsClock: it has the time of the process instead.
	followsClock bool
}

type stored struct {
	objstore.Object
	data []byte
}

func (m *memory) now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.followsClock {
		return time.Now()
	}
	m.time = m.time.Add(time.Microsecond)
	return m.time
}

func (m *memory) pass(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.time = m.time.Add(d)
}

func (m *memory) Get(_ context.Context, key string, offset, n int64) (io.ReadCloser, objstore.Object, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[key]
	if !ok {
		return nil, objstore.Object{}, fmt.Errorf("%s: %w", key, objstore.ErrNotFound)
	}
	offset = min(offset, o.Size)
	if n < 0 {
		n = o.Size
	}
	return io.NopCloser(bytes.NewReader(o.data[offset:min(offset+n, o.Size)])), o.Object, nil
}

func (m *memory) Put(_ context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	data, err := io.ReadAll(body)
	if err != nil {
		return objstore.Object{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[key]
	if cond.Absent && ok || cond.Tag != "" && o.Tag != cond.Tag {
		return objstore.Object{}, fmt.Errorf("%s: %w", key, objstore.ErrCondition)
	}
	m.n++
	o = stored{objstore.Object{Key: key, Size: int64(len(data)), Tag: fmt.Sprint(m.n), Changed: m.time}, data}
	if m.followsClock {
		o.Changed = time.Now()
	}
	m.objects[key] = o
	return o.Object, nil
}

func (m *memory) List(_ context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		m.mu.Lock()
		keys := slices.Sorted(maps.Keys(m.objects))
		m.mu.Unlock()
		for _, key := range keys {
			m.mu.Lock()
			o, ok := m.objects[key]
			m.mu.Unlock()
			if ok && strings.HasPrefix(key, prefix) && !yield(o.Object, nil) {
				return
			}
		}
	}
}

func (m *memory) Delete(_ context.Context, keys ...string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range keys {
		delete(m.objects, key)
	}
	return nil
}
