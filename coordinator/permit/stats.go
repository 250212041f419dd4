// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	// maxClients is how many clients Info lists.
	maxClients = 100
	// clientRetention is how long an idle client is remembered.
	clientRetention = time.Minute
)

// client returns the statistics of a requester. Creating an entry may drop idle
// ones.
func (s *stats) client(now clock.Moment, src Source, job uint64) *clientStats {
	k := client{src, job}
	c := s.clients[k]
	if c == nil {
		if now.Sub(s.swept) > clientRetention {
			s.swept = now
			for k, c := range s.clients {
				if now.Sub(c.asked) > clientRetention {
					delete(s.clients, k)
				}
			}
		}
		c = &clientStats{}
		s.clients[k] = c
	}
	c.asked = now
	return c
}

// stats are shown to users and decide nothing.
type stats struct {
	clients map[client]*clientStats
	swept   clock.Moment
}

type client struct {
	source Source
	job    uint64
}

type clientStats struct {
	granted uint64
	asked   clock.Moment
	today   *usage // its entry in the tally of day
	day     int64
}
