// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"time"
)

// proxiedTaskTime is for how long after its start a detaching agent waits for a task that uses its proxy. The task would
// survive, but its request would be cut, and the next agent listens only a moment later. A longer task is not waited for,
// since it may run for hours.
const proxiedTaskTime = 30 * time.Second

// noteProxyUse is called under the state lock when the slot has got a task. A warm program is stopped instead.
func (s *slot) noteProxyUse() {
	s.proxyNeededUntil = time.Time{}
	if s.task.Supervised && s.task.UsesProxy() && !s.lease.isWarm() {
		s.proxyNeededUntil = time.Now().Add(proxiedTaskTime)
	}
}

// proxyNeededUntil returns when the proxiedTaskTime of all running tasks is over; zero: none uses the proxy.
func (sc *scheduler) proxyNeededUntil() (latest time.Time) {
	for _, s := range sc.slots {
		if s.lease != nil && s.proxyNeededUntil.After(latest) {
			latest = s.proxyNeededUntil
		}
	}
	return latest
}

// awaitProxiedTasks blocks until proxyNeededUntil has passed. No task may start meanwhile. It takes the lock.
func (sc *scheduler) awaitProxiedTasks() {
	for {
		sc.mu.Lock()
		deadline := sc.proxyNeededUntil()
		sc.mu.Unlock()
		if !deadline.After(time.Now()) {
			return
		}
		ctx, cancel := context.WithDeadline(context.Background(), deadline)
		_ = sc.mu.await(ctx, func() bool { return sc.proxyNeededUntil().Before(deadline) }) // the loop sees the deadline too
		cancel()
	}
}
