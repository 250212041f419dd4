// SPDX-License-Identifier: Apache-2.0

package console

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBrowsersShareTheirCost(t *testing.T) {
	const browsers, cost, watched = 50, 20 * time.Millisecond, 10 * time.Minute
	for _, pages := range []int{1, browsers} {
		synctest.Test(t, func(t *testing.T) {
			cache := pageCache{pages: map[string]*sharedPage{}}
			var reads atomic.Int64
			var all sync.WaitGroup
			for i := range browsers {
				all.Go(func() {
					key := strconv.Itoa(i % pages)
					for range watched / (2 * time.Second) {
						got := cache.get(key, func() response {
							reads.Add(1)
							return response{body: []byte(key), cost: cost}
						})
						if string(got.body) != key {
							t.Errorf("page %s is %s", key, got.body)
						}
						time.Sleep(2 * time.Second)
					}
				})
			}
			all.Wait()
			if busy := time.Duration(reads.Load()) * cost; busy < watched/100 || busy > watched/20 {
				t.Errorf("%d pages: reading took %v of %v, want 1 to 5 %%", pages, busy, watched)
			}
		})
	}
}
