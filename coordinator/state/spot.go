// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxSpotPools bounds the pools, since workers could name any number of instance types. The one
	// that has not changed for longest is dropped first.
	maxSpotPools = 256
	// spotPeriod, in milliseconds. Older counts than those of the last period are dropped:
	// the market of a year ago says little.
	spotPeriod = 30 * 24 * 3600 * 1000
	// maxUptime keeps the sum of four of them below that of an int64, whatever clocks say.
	maxUptime = 1 << 60
	// reclaimedWithin is how long after the end that its provider named a machine may be
	// declared lost and still counts as reclaimed, in milliseconds. A new leader waits ten
	// minutes for a worker.
	reclaimedWithin = 15 * 60 * 1000
	hourMS          = 3600 * 1000
)

// EnoughTaken is how many machines must have been reclaimed before a rate is reported. The rate is
// then accurate to about 50 %, and a checkpoint interval, which follows its square root, to 25 %.
const EnoughTaken = 4

// spotAccount counts how long Spot machines were connected, and how many of them their
// provider reclaimed.
type spotAccount struct {
	pools []*spotPool
}

// spotPool is the count for machines that are reclaimed about equally often, in the present
// period and in the one before.
type spotPool struct {
	key         spotKey
	since, last int64 // when the present period began, and the last change; Unix ms
	now, before spotCount
}

// spotKey has what the rate depends on: cloud providers sell Spot machines by instance type
// and zone, and operators choose a price by pool.
type spotKey struct{ pool, zone, instance string }

type spotCount struct {
	uptimeMS  int64 // of all machines together
	reclaimed uint64
}

// startPeriod begins a new period if the present one is over.
func (p *spotPool) startPeriod(now int64) {
	switch passed := now - p.since; {
	case passed < spotPeriod:
	case passed < 2*spotPeriod:
		p.before, p.now, p.since = p.now, spotCount{}, p.since+spotPeriod
	default:
		p.before, p.now, p.since = spotCount{}, spotCount{}, now
	}
}

// addUptime adds the time since Worker.spotSince to the worker's pool, which it returns; nil:
// the worker is not on a Spot machine, or not connected.
func (a *spotAccount) addUptime(w *Worker, now int64) *spotPool {
	if w.spotSince == 0 {
		return nil
	}
	p := a.findOrAdd(w.spotKey(), now)
	p.startPeriod(now)
	p.now.uptimeMS = min(p.now.uptimeMS, maxUptime) + min(max(now-w.spotSince, 0), maxUptime)
	p.last, w.spotSince = now, max(now, 1)
	return p
}

func (a *spotAccount) findOrAdd(key spotKey, now int64) *spotPool {
	if i := slices.IndexFunc(a.pools, func(p *spotPool) bool { return p.key == key }); i >= 0 {
		return a.pools[i]
	}
	if len(a.pools) == maxSpotPools {
		oldest := 0
		for i, p := range a.pools {
			if p.last < a.pools[oldest].last {
				oldest = i
			}
		}
		a.pools = slices.Delete(a.pools, oldest, oldest+1)
	}
	p := &spotPool{key: key, since: now, last: now}
	a.pools = append(a.pools, p)
	return p
}

// connected starts to count the uptime of the worker's machine, if it is a Spot machine.
func (a *spotAccount) connected(w *Worker, now int64) {
	w.spotSince = 0
	if w.Machine().GetSpot() {
		w.spotSince = max(now, 1)
	}
}

// gone ends the uptime of a worker that is lost or leaves. Its machine counts as reclaimed
// if the provider had announced that.
func (a *spotAccount) gone(w *Worker, now int64) {
	if p := a.addUptime(w, now); p != nil && w.Machine().GetGoing() && (w.endsAt == 0 || now-w.endsAt < reclaimedWithin) {
		p.now.reclaimed++
		w.reclaimed = true
	}
	w.spotSince = 0
}

// returned corrects the count when a worker connects again. If its process was not restarted,
// its connection was lost and not the machine.
func (a *spotAccount) returned(w *Worker, restarted bool, now int64) {
	if w.reclaimed && !restarted {
		if p := a.findOrAdd(w.spotKey(), now); p.now.reclaimed > 0 {
			p.now.reclaimed--
		}
	}
	w.reclaimed = false
}

func (a *spotAccount) snapshot() []*journalv1.SnapshotSpotPool {
	list := make([]*journalv1.SnapshotSpotPool, len(a.pools))
	for i, p := range a.pools {
		list[i] = &journalv1.SnapshotSpotPool{
			Pool: p.key.pool, Zone: p.key.zone, InstanceType: p.key.instance, Since: p.since, Last: p.last,
			ObservedMs: p.now.uptimeMS, Taken: p.now.reclaimed, ObservedBeforeMs: p.before.uptimeMS, TakenBefore: p.before.reclaimed,
		}
	}
	return list
}

// restore adds a pool of a snapshot.
func (a *spotAccount) restore(m *journalv1.SnapshotSpotPool) error {
	p := &spotPool{
		key: spotKey{m.GetPool(), m.GetZone(), m.GetInstanceType()}, since: m.GetSince(), last: m.GetLast(),
		now: spotCount{m.GetObservedMs(), m.GetTaken()}, before: spotCount{m.GetObservedBeforeMs(), m.GetTakenBefore()},
	}
	if slices.ContainsFunc(a.pools, func(o *spotPool) bool { return o.key == p.key }) {
		return fmt.Errorf("pool of Spot machines %v is there twice", p.key)
	}
	a.pools = append(a.pools, p)
	return nil
}

// check is the part of CheckInvariants about Spot machines. workers are all that the state
// has, now is its time.
func (a *spotAccount) check(workers []*Worker, now int64) error {
	for _, w := range workers {
		switch {
		case w.isAway() && w.spotSince != 0:
			return fmt.Errorf("worker %s is away, and its machine is counted", w.Name())
		case !w.isAway() && (w.spotSince != 0) != w.Machine().GetSpot(), w.spotSince < 0 || w.spotSince > max(now, 1):
			return fmt.Errorf("worker %s is counted as a Spot machine since %d", w.Name(), w.spotSince)
		case w.reclaimed && !w.isAway():
			return fmt.Errorf("worker %s is there, and was taken away", w.Name())
		}
	}
	if n := len(a.pools); n > maxSpotPools {
		return fmt.Errorf("%d pools of Spot machines, at most %d are kept", n, maxSpotPools)
	}
	for _, p := range a.pools {
		if p.now.uptimeMS < 0 || p.before.uptimeMS < 0 || p.now.uptimeMS > 2*maxUptime || p.before.uptimeMS > 2*maxUptime || p.since > now || p.last > now {
			return fmt.Errorf("pool of Spot machines %v: %+v", p.key, p)
		}
	}
	return nil
}

// SpotPools has the uptime and the reclaimed machines of each pool of Spot machines, up to some
// time.
type SpotPools map[spotKey]*spotCount

// Of returns the counts for machines like the worker's; nil: it is not on a Spot machine.
func (p SpotPools) Of(w *Worker) *volleyv1.SpotPool {
	if !w.Machine().GetSpot() {
		return nil
	}
	key := w.spotKey()
	m := &volleyv1.SpotPool{Pool: key.pool, Zone: key.zone, InstanceType: key.instance}
	if c := p[key]; c != nil {
		m.ObservedMs, m.Taken, m.TakenPerHour = c.uptimeMS, c.reclaimed, c.perHour()
	}
	return m
}

// perHour is how many machines are reclaimed per machine and hour; nil: too few were.
func (c *spotCount) perHour() *float64 {
	if c.reclaimed < EnoughTaken || c.uptimeMS <= 0 {
		return nil
	}
	rate := float64(c.reclaimed) * hourMS / float64(c.uptimeMS)
	return &rate
}
