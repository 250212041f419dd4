// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxClients is how many clients Info lists.
	maxClients = 100
	// clientRetention is how long an idle client is remembered.
	clientRetention = time.Minute
)

// Client is one job of one source that uses a limit.
type Client struct {
	Source           Source
	Job              uint64
	Granted, Waiting uint64
	Held             uint32
}

// Info returns the current use of a limit, or nil if there is no such limit.
// Clients are returned separately, because only the caller knows the names of
// nodes and jobs. unix is the wall-clock time in milliseconds.
func (a *Authority) Info(now clock.Moment, unix int64, name string) (*volleyv1.LimitInfo, []Client) {
	l := a.limits[name]
	if l == nil {
		return nil, nil
	}
	l.update(now, unix)
	m := &volleyv1.LimitInfo{
		Limit: l.spec, Granted: l.stats.granted, Held: uint32(len(l.slots)),
		Refusals: l.stats.refusals, RefusedAtMs: l.stats.refusedAt, Late: l.stats.late,
		HoldMs: max(0, l.pausedUntil.Sub(now).Milliseconds()), Today: l.tally.list(false), WouldWait: l.stats.wouldWait, PaceMilli: uint32(l.pace), Keys: uint32(len(l.keys)),
	}
	m.SpacingUs = l.delay.Microseconds()
	next := max(now, l.grantsFrom, l.pausedUntil, l.spacedUntil)
	for _, r := range l.rates {
		if r.budget != nil {
			m.Used = append(m.Used, r.budget.spent)
		} else {
			m.Used = append(m.Used, r.used.usedInWindow(now, int64(r.length)))
		}
		cost := uint64(0)
		if r.dimension == requests {
			cost = 1
		}
		next = max(next, r.earliest(next, cost))
	}
	m.NextMs = next.Sub(now).Milliseconds()

	all := map[client]*Client{}
	of := func(k client) *Client {
		if all[k] == nil {
			all[k] = &Client{Source: k.source, Job: k.job}
		}
		return all[k]
	}
	for _, s := range l.slots {
		of(client{s.source, s.job}).Held++
	}
	a.eachLimit(func(q *limit) {
		if l.waitingRequests == 0 {
			return
		}
		q.queue.each(func(w *request) {
			if slices.ContainsFunc(w.uses, func(u limitUse) bool { return u.limit.ledgerOwner() == l }) {
				m.Waiting += uint64(w.remaining)
				of(client{w.source, w.job}).Waiting += uint64(w.remaining)
			}
		})
	})
	for k, s := range l.stats.clients {
		if all[k] != nil || now.Sub(s.asked) < clientRetention {
			of(k).Granted = s.granted
		}
	}
	list := make([]Client, 0, len(all))
	for _, c := range all {
		list = append(list, *c)
	}
	slices.SortFunc(list, func(x, y Client) int {
		return cmp.Or(cmp.Compare(y.Held, x.Held), cmp.Compare(y.Granted, x.Granted), cmp.Compare(y.Waiting, x.Waiting), cmp.Compare(x.Source, y.Source), cmp.Compare(x.Job, y.Job))
	})
	return m, list[:min(len(list), maxClients)]
}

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
	granted, refusals, late uint64
	wouldWait               uint64
	refusedAt               int64 // Unix milliseconds
	clients                 map[client]*clientStats
	swept                   clock.Moment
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

func (s *stats) applySignal(unix int64, m *volleyv1.LimitSignal) {
	s.late += uint64(m.GetLate())
	s.refusals += uint64(m.GetRefusals())
	if m.GetRefusals() > 0 {
		s.refusedAt = unix
	}
}
