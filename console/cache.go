// SPDX-License-Identifier: Apache-2.0

package console

import (
	"sync"
	"time"
)

const (
	// A shared page is read again when it is costFactor times as old as reading all watched pages takes. So the
	// coordinator spends about a thirtieth of its time on them, within these bounds of their age.
	costFactor             = 30
	minPageAge, maxPageAge = 1500 * time.Millisecond, time.Minute
	// maxPageCost is the most that one page counts. A slower one mostly waits, for the network or a worker.
	maxPageCost = 200 * time.Millisecond
	// watchedFor is how long a page is kept after a browser has asked for it.
	watchedFor     = 6 * time.Second
	maxSharedPages = 256
)

// A response is a rendered page.
type response struct {
	status      int
	contentType string
	body        []byte
	// cost is how long it took to read and render.
	cost time.Duration
}

// A pageCache shares responses between the browsers that watch them.
type pageCache struct {
	mu    sync.Mutex
	pages map[string]*sharedPage
}

type sharedPage struct {
	await   func() response
	askedAt time.Time
	// readAt is zero while the page is being read.
	readAt time.Time
	cost   time.Duration
}

// get returns a recent response, or calls read once for all who ask meanwhile.
func (c *pageCache) get(key string, read func() response) response {
	c.mu.Lock()
	maxAge := min(max(costFactor*c.dropUnwatched(), minPageAge), maxPageAge)
	p := c.pages[key]
	if p == nil || !p.readAt.IsZero() && time.Since(p.readAt) > maxAge {
		p = &sharedPage{}
		p.await = sync.OnceValue(func() (r response) {
			defer func() {
				c.mu.Lock()
				defer c.mu.Unlock()
				p.readAt, p.cost = time.Now(), r.cost
			}()
			return read()
		})
		delete(c.pages, key)
		if len(c.pages) < maxSharedPages {
			c.pages[key] = p
		}
	}
	p.askedAt = time.Now()
	c.mu.Unlock()
	return p.await()
}

// dropUnwatched returns the cost of the pages that are left. The caller holds mu.
func (c *pageCache) dropUnwatched() (cost time.Duration) {
	for key, p := range c.pages {
		if time.Since(p.askedAt) > watchedFor {
			delete(c.pages, key)
			continue
		}
		cost += min(p.cost, maxPageCost)
	}
	return cost
}

// forget drops a page, so that an update never shows an older state than the browser has loaded.
func (c *pageCache) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pages, key)
}
