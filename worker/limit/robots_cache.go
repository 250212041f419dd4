// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/worker/internal/robots"
)

const (
	robotsPath = "/robots.txt"
	// A robots.txt is cached for as long as its site says, within these bounds.
	minRobotsTTL, maxRobotsTTL = 5 * time.Minute, 24 * time.Hour
	// robotsRetryAfter is the least time for which a site is left alone after its robots.txt could not
	// be read.
	robotsRetryAfter = time.Minute
	// maxRobotsRedirects bounds the redirects that are followed for a robots.txt.
	maxRobotsRedirects = 5
	robotsReadTimeout  = 30 * time.Second
	// maxRobotsCacheBytes bounds the cache. An entry counts as its text plus robotsEntryOverhead.
	maxRobotsCacheBytes = 64 << 20
	robotsEntryOverhead = 1 << 10
)

// noRulesError says that a site's robots.txt could not be read, and when it is tried again.
type noRulesError struct {
	at    string
	cause string
	left  time.Duration
}

func (e *noRulesError) Error() string {
	return fmt.Sprintf("%s cannot be read, so nothing of the site is fetched; it is tried again in %s: %s", e.at, e.left.Round(time.Second), e.cause)
}

// robotsCache has the robots.txt of each origin, for all tasks.
type robotsCache struct {
	now     func() time.Time
	mu      sync.Mutex
	entries map[string]*robotsEntry // by the URLs of their robots.txt
	size    int                     // of all entries, in bytes
}

type robotsEntry struct {
	fetching chan struct{} // closed when the running fetch ends; nil: none runs
	expires  time.Time     // when it is fetched again
	rules    *robots.Rules // nil: no fetch has succeeded
	cause    string        // why the last fetch failed
	size     int
}

// robotsOf is the URL of the rules for a page.
func robotsOf(page *url.URL) string {
	return (&url.URL{Scheme: page.Scheme, Host: strings.ToLower(page.Host), Path: robotsPath}).String()
}

// lookup returns the cached rules or error, or else a channel that is closed when another caller has
// fetched them. With none of these, the caller has to fetch them and call storeResult.
func (c *robotsCache) lookup(at string) (x *robotsEntry, busy chan struct{}, rules *robots.Rules, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x = c.entries[at]
	if x == nil {
		x = &robotsEntry{}
		c.entries[at] = x
		c.resize(x, robotsEntryOverhead)
	}
	if left := x.expires.Sub(c.now()); left > 0 {
		if x.rules == nil {
			return nil, nil, nil, &noRulesError{at, x.cause, left}
		}
		return nil, nil, x.rules, nil
	}
	if x.fetching != nil {
		return nil, x.fetching, nil, nil
	}
	x.fetching = make(chan struct{})
	return x, nil, nil, nil
}

// storeResult caches the result of a fetch. An error that is not the site's fault is returned and not
// cached.
func (c *robotsCache) storeResult(x *robotsEntry, text string, keep time.Duration, err error, cancelled bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(x.fetching)
	x.fetching = nil
	_, refused := errors.AsType[*RefusedError](err)
	_, wrong := errors.AsType[*requestError](err)
	switch {
	case err == nil:
		x.rules, x.expires = robots.Parse(text), c.now().Add(keep)
		c.resize(x, robotsEntryOverhead+len(text))
	case cancelled || refused || wrong:
		return err
	default: // earlier rules stay in force
		x.cause, x.expires = err.Error(), c.now().Add(max(robotsRetryAfter, keep))
	}
	return nil
}

// resize sets the size of x, and evicts other entries while the cache is too large. Called under mu.
func (c *robotsCache) resize(x *robotsEntry, size int) {
	c.size += size - x.size
	x.size = size
	for at, other := range c.entries {
		if c.size <= maxRobotsCacheBytes {
			return
		}
		if other != x && other.fetching == nil {
			c.size -= other.size
			delete(c.entries, at)
		}
	}
}

// robotsTTL returns how long a response may be cached.
func robotsTTL(h http.Header) time.Duration {
	keep := maxRobotsTTL
	for item := range strings.SplitSeq(h.Get("Cache-Control"), ",") {
		name, value, _ := strings.Cut(strings.ToLower(strings.TrimSpace(item)), "=")
		switch name {
		case "no-cache", "no-store":
			return minRobotsTTL
		case "max-age":
			if s, err := strconv.ParseUint(strings.Trim(value, `"`), 10, 32); err == nil {
				keep = time.Duration(s) * time.Second
			}
		}
	}
	return min(max(keep, minRobotsTTL), maxRobotsTTL)
}
