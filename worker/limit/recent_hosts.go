// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"strings"
	"sync"
)

// minRecentHosts is far more than a process has requests in flight.
const minRecentHosts = 4096

// recentHosts is a set that remembers at least the last minRecentHosts. The zero value is ready. It is safe for concurrent use.
type recentHosts struct {
	mu           sync.Mutex
	newer, older map[string]bool
}

func (r *recentHosts) add(host string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newer == nil || len(r.newer) == minRecentHosts {
		r.newer, r.older = map[string]bool{}, r.newer
	}
	r.newer[strings.Clone(strings.ToLower(host))] = true // a copy, or it would keep the whole URL
}

func (r *recentHosts) has(host string) bool {
	host = strings.ToLower(host)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newer[host] || r.older[host]
}
