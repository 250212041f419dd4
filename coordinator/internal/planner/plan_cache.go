// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"crypto/sha256"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/internal/job/inputdiff"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// planLifetime is how long a plan waits for its submit.
const planLifetime = time.Minute

// planKey is all that a plan depends on.
type planKey struct {
	// inputs are not in the digest: most are the same messages for a preview and its submit.
	inputs []*volleyv1.Input
	digest [sha256.Size]byte
}

// planKeyOf returns false if the plan depends on a job that has not ended.
func planKeyOf(now *comparison, jobs []*earlierJob) (planKey, bool) {
	// These may be set for the submit only, and do not matter.
	spec := reuse.WithoutInputs(now.Spec)
	spec.Queue, spec.Secrets, spec.BaseEnv = "", nil, nil
	spec.SourceRecord = nil
	spec.Findings = nil
	spec.VisibleGpus = nil
	spec.CountsGpusByBus = false
	parts := []proto.Message{&volleyv1.PlanJobRequest{Spec: spec, KeepDone: now.keepDone}}
	for _, j := range jobs {
		if j.summary == nil {
			return planKey{}, false
		}
		parts = append(parts, j.summary)
	}
	h := sha256.New()
	if now.byRecord { // jobs of other names decide that
		h.Write([]byte{1})
	}
	for _, j := range jobs { // so do dependencies
		h.Write(j.program[:])
	}
	for _, m := range parts {
		b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		if err != nil {
			return planKey{}, false
		}
		h.Write(b)
	}
	return planKey{now.Spec.GetInputs(), [sha256.Size]byte(h.Sum(nil))}, true
}

// planCache keeps the last plan of a map for the submit that follows it, since
// comparing many records takes seconds. It is safe for concurrent use.
type planCache struct {
	mu     sync.Mutex
	key    planKey
	plan   *plan
	expiry *time.Timer
}

// put keeps a plan, of which the caller goes on to use only the response.
func (c *planCache) put(key planKey, p *plan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.key, c.plan = key, p
	if c.expiry == nil {
		c.expiry = time.AfterFunc(planLifetime, c.clear)
	} else {
		c.expiry.Reset(planLifetime)
	}
}

// take removes and returns the plan with this key, or returns nil.
func (c *planCache) take(key planKey) (p *plan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.key.digest == key.digest && len(inputdiff.NewIndex(key.inputs).Compare(c.key.inputs).Changes) == 0 {
		p, c.plan = c.plan, nil
	}
	return p
}

func (c *planCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.plan = nil
	if c.expiry != nil {
		c.expiry.Stop()
	}
}
