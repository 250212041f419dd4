// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/coordinator/internal/request"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// explanationLifetime is how long explanations are kept at most.
	explanationLifetime = 2 * time.Second
	// maxExplaining bounds the explanations that one call computes at a time. Each is a view of its own, so the engine
	// does other work in between, and they wait for the journal together.
	maxExplaining = 100
)

// explanationKey names an explanation. A job that changes its state gets a new one at once.
type explanationKey struct {
	job    uint64
	state  volleyv1.JobState
	hidden bool
}

// explanationCache keeps brief explanations of jobs for callers that poll: one reads all nodes, in the engine's
// goroutine. One that is used in the second half of its life is renewed in the background, so that those who poll
// often do not wait for the journal.
type explanationCache struct {
	explain func(context.Context, *volleyv1.ExplainJobRequest) (*volleyv1.ExplainJobResponse, error)

	mu      sync.Mutex
	entries map[explanationKey]cachedExplanation
	// sweepAt is when the expired entries are next removed.
	sweepAt time.Time
}

type cachedExplanation struct {
	response *volleyv1.ExplainJobResponse // not written to
	expires  time.Time
	renewing bool
}

// explainAll returns the explanations by job id. It leaves out those that fail, as for a job that was deleted
// meanwhile: the states are of use without them. ctx must be of a caller for whom the keys were made.
func (c *explanationCache) explainAll(ctx context.Context, keys []explanationKey) map[string]*volleyv1.ExplainJobResponse {
	if len(keys) == 0 {
		return nil
	}
	out := make(map[string]*volleyv1.ExplainJobResponse, len(keys))
	var missing, aging []explanationKey
	c.mu.Lock()
	now := time.Now()
	if !now.Before(c.sweepAt) {
		kept := map[explanationKey]cachedExplanation{} // a map never shrinks
		for key, e := range c.entries {
			if now.Before(e.expires) {
				kept[key] = e
			}
		}
		c.entries, c.sweepAt = kept, now.Add(explanationLifetime)
	}
	for _, key := range keys {
		e := c.entries[key]
		if !now.Before(e.expires) {
			missing = append(missing, key)
			continue
		}
		out[request.FormatID(key.job)] = e.response
		if !e.renewing && e.expires.Sub(now) < explanationLifetime/2 {
			e.renewing = true
			c.entries[key], aging = e, append(aging, key)
		}
	}
	c.mu.Unlock()

	if len(aging) > 0 {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), explanationLifetime)
			defer cancel()
			c.explainAndCache(ctx, aging, map[string]*volleyv1.ExplainJobResponse{})
		}()
	}
	if len(missing) > 0 {
		c.explainAndCache(ctx, missing, out)
	}
	return out
}

// explainAndCache adds new explanations to the cache and to out.
func (c *explanationCache) explainAndCache(ctx context.Context, keys []explanationKey, out map[string]*volleyv1.ExplainJobResponse) {
	expires := time.Now().Add(explanationLifetime)
	var group errgroup.Group
	group.SetLimit(maxExplaining)
	for _, key := range keys {
		group.Go(func() error {
			id := request.FormatID(key.job)
			e, err := c.explain(ctx, &volleyv1.ExplainJobRequest{JobId: id, Brief: true})
			if err != nil {
				return err
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if out[id] = e; e.GetState() == key.state {
				c.entries[key] = cachedExplanation{response: e, expires: expires}
			}
			return nil
		})
	}
	_ = group.Wait()
}
