// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text"
)

const (
	// writeCheckTimeout leaves a store the time for its own retries, and so for an error that names the cause.
	writeCheckTimeout = 30 * time.Second
	// recheckInterval is the pause before the first check, and after one that has failed.
	recheckInterval = 10 * time.Second
	maxFailureBytes = 400
)

// WriteChecker notices that a store cannot be written to, also while nothing uses it. The zero value is ready, and it
// is safe for concurrent use.
type WriteChecker struct {
	failure atomic.Value // a string
}

// Failure returns why the last check has failed, or is empty.
func (c *WriteChecker) Failure() string {
	failure, _ := c.failure.Load().(string)
	return failure
}

// Run writes and deletes a small object at an interval. It returns when ctx ends, even if the store hangs.
func (c *WriteChecker) Run(ctx context.Context, s Store, interval time.Duration) {
	key := probePrefix + rand.Text() // always the same, so that failed deletes leave only one object
	pause := recheckInterval
	for clock.Sleep(ctx, pause) == nil {
		if err := c.checkOnce(ctx, s, key); err != nil {
			c.failure.Store(text.Clip(strings.ToValidUTF8(err.Error(), "?"), maxFailureBytes))
			pause = recheckInterval
		} else {
			c.failure.Store("")
			pause = interval
		}
	}
}

// checkOnce writes in another goroutine, since no context ends a call to a dead NFS server. It waits for that
// goroutine after the timeout too, so that they do not pile up.
func (c *WriteChecker) checkOnce(ctx context.Context, s Store, key string) error {
	bounded, cancel := context.WithTimeout(ctx, writeCheckTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		_, err := put(bounded, s, key, "check", Condition{})
		if err == nil {
			err = s.Delete(bounded, key)
		}
		done <- err
	}()
	timeout := time.After(writeCheckTimeout)
	for {
		select {
		case err := <-done:
			return err
		case <-timeout:
			c.failure.Store(fmt.Sprintf("no answer in %s", writeCheckTimeout))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
