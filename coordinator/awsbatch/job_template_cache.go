// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"strings"
	"sync"
)

// templateGenerationBytes bounds each half of a templateCache. It holds about 15,000 ordinary jobs.
const templateGenerationBytes = 16 << 20

// templateKey names a template. Whether the job is hidden is decided by the coordinator in every call, and a
// hidden job has a template of its own, so the cache shows nobody more than the coordinator would.
type templateKey struct {
	jobPrefix, id string
	hidden        bool
}

// templateCache keeps the templates that were used last. When the current generation is full, it becomes the
// previous one, and what has not been used since is dropped. The zero value is empty.
type templateCache struct {
	mu                sync.Mutex
	current, previous map[templateKey]*jobTemplate
	bytes             int // of current
}

// get returns nil if the template is not there.
func (c *templateCache) get(key templateKey) *jobTemplate {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.current[key]
	if t == nil {
		if t = c.previous[key]; t != nil {
			c.putLocked(key, t)
		}
	}
	return t
}

func (c *templateCache) put(key templateKey, t *jobTemplate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.putLocked(key, t)
}

func (c *templateCache) putLocked(key templateKey, t *jobTemplate) {
	size := t.size()
	if size > templateGenerationBytes {
		return
	}
	if c.current == nil || c.bytes+size > templateGenerationBytes {
		c.current, c.previous, c.bytes = map[templateKey]*jobTemplate{}, c.current, 0
	}
	key.id = strings.Clone(key.id) // it may be a part of a large request
	c.current[key] = t
	c.bytes += size
}
