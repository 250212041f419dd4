// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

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
// goroutine. All are dropped together when the oldest has expired, which bounds the memory too.
type explanationCache struct {
	explain func(context.Context, *volleyv1.ExplainJobRequest) (*volleyv1.ExplainJobResponse, error)

	mu      sync.Mutex
	entries map[explanationKey]*volleyv1.ExplainJobResponse // not written to
	expires time.Time
}

// explainAll returns the explanations by job id. It leaves out those that fail, as for a job that was deleted
// meanwhile: the states are of use without them. ctx must be of a caller for whom the keys were made.
func (c *explanationCache) explainAll(ctx context.Context, keys []explanationKey) map[string]*volleyv1.ExplainJobResponse {
	if len(keys) == 0 {
		return nil
	}
	out := make(map[string]*volleyv1.ExplainJobResponse, len(keys))
	var missing []explanationKey
	c.mu.Lock()
	if now := time.Now(); !now.Before(c.expires) {
		c.entries, c.expires = map[explanationKey]*volleyv1.ExplainJobResponse{}, now.Add(explanationLifetime)
	}
	entries := c.entries
	for _, key := range keys {
		if e := entries[key]; e != nil {
			out[formatID(key.job)] = e
		} else {
			missing = append(missing, key)
		}
	}
	c.mu.Unlock()

	var group errgroup.Group
	group.SetLimit(maxExplaining)
	for _, key := range missing {
		group.Go(func() error {
			id := formatID(key.job)
			e, err := c.explain(ctx, &volleyv1.ExplainJobRequest{JobId: id, Brief: true})
			if err != nil {
				return err
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if out[id] = e; e.GetState() == key.state {
				entries[key] = e
			}
			return nil
		})
	}
	_ = group.Wait()
	return out
}
