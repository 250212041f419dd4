// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"context"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/job/handout"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxMemoryBytes bounds the answers that a slot remembers, and maxRememberedAlike those to one request. The oldest go first.
	maxMemoryBytes     = 64 << 20
	maxRememberedAlike = 1024
	// entryBytes is about what a remembered answer takes beside its content.
	entryBytes = 512
)

// memory has the answers of a slot's open tasks. The zero value is empty. It is safe for concurrent use.
type memory struct {
	mu        sync.Mutex
	entries   []*remembered // the oldest first
	byRequest map[Digest][]*remembered
	size      int // in bytes
}

type remembered struct {
	request  Digest
	handouts []*volleyv1.Handout
	answer   *volleyv1.Answer
	batch    *embeddedBatch // only in Keeper.embeddings

	// These are for a GET.
	url                   Digest
	isExpired, inSequence bool
}

func (r *remembered) size() int {
	return entryBytes + len(r.answer.GetHeader()) + cap(r.answer.GetBody())
}

func (m *memory) takeAnswer(_ context.Context, c *Call) (keptAnswer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.listNewest(c.digest) {
		if !r.isExpired && !r.inSequence && handout.Repeats(r.handouts, c.caller.GetHandouts()) {
			r.handouts = slices.Clone(c.caller.GetHandouts())
			return keptAnswer{answer: r.answer}, nil
		}
	}
	isMarked := slices.ContainsFunc(m.listNewest(c.digest), func(r *remembered) bool { return r.inSequence })
	return keptAnswer{inSequence: c.isRepeat && isMarked}, nil
}

func (m *memory) putAnswer(_ context.Context, c *Call, answer *volleyv1.Answer) error {
	m.rememberAnswer(&remembered{request: c.digest, handouts: slices.Clone(c.caller.GetHandouts()), answer: answer, url: c.url, inSequence: c.inSequence})
	return nil
}

func (m *memory) expirePages(_ context.Context, _ *Call, urls []Digest) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.entries {
		r.isExpired = r.isExpired || slices.Contains(urls, r.url)
	}
}

func (m *memory) markSequence(_ context.Context, _ *Call, requests []Digest, inSequence bool) (changed []Digest) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, request := range requests {
		alike := m.listNewest(request)
		if !slices.ContainsFunc(alike, func(r *remembered) bool { return r.inSequence == inSequence }) {
			changed = append(changed, request)
		}
		for _, r := range alike {
			r.inSequence = inSequence
		}
	}
	return changed
}

func (m *memory) rememberAnswer(r *remembered) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.addEntry(r)
	for m.size > maxMemoryBytes {
		m.removeOldest()
	}
}

// listEarlier returns the answers that these records got to a request in earlier tries.
func (m *memory) listEarlier(request Digest, now []*volleyv1.Handout) (earlier []*remembered) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.listNewest(request) {
		if handout.Repeats(r.handouts, now) {
			earlier = append(earlier, r)
		}
	}
	return earlier
}

func (m *memory) listNewest(request Digest) []*remembered {
	alike := m.byRequest[request]
	return alike[max(0, len(alike)-maxRememberedAlike):]
}

func (m *memory) addEntry(r *remembered) {
	if m.byRequest == nil {
		m.byRequest = map[Digest][]*remembered{}
	}
	m.entries = append(m.entries, r)
	m.byRequest[r.request] = append(m.byRequest[r.request], r)
	m.size += r.size()
}

func (m *memory) removeOldest() *remembered {
	r := m.entries[0]
	alike := m.byRequest[r.request]
	m.entries[0] = nil
	m.entries = m.entries[1:]
	alike[0] = nil
	m.byRequest[r.request] = alike[1:]
	if len(alike) == 1 {
		delete(m.byRequest, r.request)
	}
	m.size -= r.size()
	return r
}

// forgetHandouts drops some handouts, and the answers that have no other.
func (m *memory) forgetHandouts(isOver func(*volleyv1.Handout) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for range len(m.entries) {
		r := m.removeOldest()
		r.handouts = slices.DeleteFunc(r.handouts, isOver)
		if len(r.handouts) > 0 {
			m.addEntry(r)
		}
	}
}
