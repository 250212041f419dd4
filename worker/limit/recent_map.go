// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"hash/maphash"
	"sync"
)

// minRecentKeys is far more than a process has requests in flight.
const minRecentKeys = 4096

// textHash stands for a text whose length a site chooses, such as a URL. It is valid in this process only.
type textHash uint64

var textSeed = maphash.MakeSeed()

func hashText(text string) textHash { return textHash(maphash.String(textSeed, text)) }

// recentMap remembers at least the last minRecentKeys. The zero value is ready. It is safe for concurrent use.
type recentMap[V any] struct {
	mu           sync.Mutex
	newer, older map[textHash]V
}

func (r *recentMap[V]) put(key textHash, value V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newer == nil || len(r.newer) == minRecentKeys {
		r.newer, r.older = map[textHash]V{}, r.newer
	}
	r.newer[key] = value
}

// get returns the zero value for an unknown key.
func (r *recentMap[V]) get(key textHash) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	if value, ok := r.newer[key]; ok {
		return value
	}
	return r.older[key]
}
