// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxDriftPPM is how much two clocks may drift apart, in parts per million.
const maxDriftPPM = 200

// clockMapping converts the coordinator's clock to ours. It comes from one round trip, during which
// the coordinator read its clock. Taking the middle is wrong by at most half of the round trip,
// however unequal the two directions are.
type clockMapping struct {
	known  bool
	epoch  uint64
	sent   clock.Moment
	offset time.Duration // the coordinator's clock minus ours
	bound  time.Duration // maximum error at the time of the measurement
}

// errorAt returns the maximum error of the mapping at m.
func (c *clockMapping) errorAt(m clock.Moment) time.Duration {
	return c.bound + m.Sub(c.sent)*maxDriftPPM/1_000_000
}

// toLocal converts a time of the coordinator to our clock.
func (c *clockMapping) toLocal(at int64) clock.Moment {
	return clock.Moment(at) - clock.Moment(c.offset)
}

// update takes the round trip that has just ended if it is more exact than the mapping, and says
// whether it was.
func (c *clockMapping) update(m *volleyv1.PermitResponse, now clock.Moment) bool {
	sent := clock.Moment(m.GetSent())
	if sent <= 0 || sent > now {
		return false
	}
	half := (now.Sub(sent) + 1) / 2
	if c.known && c.errorAt(now) < half+now.Sub(sent)*maxDriftPPM/1_000_000 {
		return false
	}
	c.known, c.sent, c.bound = true, sent, half
	c.offset = time.Duration(m.GetNow()) - time.Duration(sent) - half
	return true
}

// timing says whether a permit can still be used on time.
type timing uint8

const (
	timingLate   timing = iota // it has passed
	timingUnsure               // the clocks are not known well enough
	timingSure
)

// timeUntil returns how long it is until b's first permit begins. With timingUnsure it returns for how
// long a better mapping could still help.
func (c *clockMapping) timeUntil(b *permitBlock, now clock.Moment) (time.Duration, timing) {
	if b.epoch != c.epoch || b.isVoid || b.slot.isLost() {
		return 0, timingLate
	}
	if !c.known {
		return heartbeatEvery, timingUnsure
	}
	begin := c.toLocal(b.at)
	end := begin.Add(b.validFor)
	bound := c.errorAt(max(now, end))
	switch {
	case bound <= b.maxClockError && now > end, now > end.Add(bound):
		return 0, timingLate
	case bound > b.maxClockError:
		return end.Add(bound).Sub(now) + 1, timingUnsure
	}
	return begin.Sub(now), timingSure
}
