// SPDX-License-Identifier: Apache-2.0

package core

import "time"

const (
	// defaultInterval is how long results are batched under load, until the coordinator sets an interval.
	// Each report costs the coordinator a message and an answer, and it knows how many workers there are.
	// It cannot ask for more than maxInterval.
	defaultInterval = 10 * time.Millisecond
	maxInterval     = 10 * time.Second
	// offlineInterval is the interval without a session.
	offlineInterval = 100 * time.Millisecond
	// MaxInFlight is how many reports may be unacknowledged before new ones are due at
	// offlineInterval only.
	MaxInFlight = 32
	// maxUrgentInFlight is how many reports may be unacknowledged before an urgent one has to wait too.
	maxUrgentInFlight = 2
	// lowWaterSpan is how long the waiting tasks must keep the slots busy for a report not to be urgent:
	// the round trip of report, decision and grant has to fit into it. A coordinator that asks for a long
	// interval is busy, so a quarter of the interval applies if that is more.
	lowWaterSpan = 20 * time.Millisecond
)

// Never is what ReportDue returns when nothing waits for a report.
const Never = time.Hour

// pace decides when the next report is due.
type pace struct {
	interval time.Duration
	urgent   bool
	// lowWater is the number of waiting tasks below which a result is urgent.
	lowWater uint64
	// newsSince is when the oldest news was first seen, zero without any; lastCut is when the last
	// report was cut.
	newsSince, lastCut time.Time
	// perSecond is the smoothed rate at which indexes finish, measured up to measuredAt, when
	// measuredCount had finished.
	perSecond     float64
	measuredAt    time.Time
	measuredCount uint64
}

// due returns how long news should wait while inFlight reports are unacknowledged; zero or less: not at
// all. onlyStarts says that the only news are starts, which the next Hello carries as well.
func (p *pace) due(now time.Time, connected bool, inFlight int, onlyStarts bool) time.Duration {
	if p.newsSince.IsZero() {
		p.newsSince = now
	}
	switch {
	case !connected || inFlight >= MaxInFlight:
		if onlyStarts {
			return Never
		}
		return p.newsSince.Add(offlineInterval).Sub(now)
	case p.urgent && inFlight < maxUrgentInFlight:
		return 0
	case inFlight == 0:
		return p.lastCut.Add(p.interval).Sub(now)
	default:
		return p.newsSince.Add(p.interval).Sub(now)
	}
}

// noteCut records that a report is cut. finished is the total number of finished indexes, slots the
// worker's number of slots.
func (p *pace) noteCut(now time.Time, finished uint64, slots int) {
	p.newsSince, p.lastCut = time.Time{}, now
	if d := now.Sub(p.measuredAt); d >= time.Millisecond {
		if !p.measuredAt.IsZero() {
			p.perSecond += (float64(finished-p.measuredCount)/d.Seconds() - p.perSecond) / 4
		}
		p.measuredAt, p.measuredCount = now, finished
	}
	p.lowWater = max(uint64(2*slots), uint64(p.perSecond*max(lowWaterSpan, p.interval/4).Seconds()))
}
