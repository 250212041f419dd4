// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/cluster/spotpolicy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// An offer is left alone for minRefusal, and for twice as long each time that it is refused again.
	minRefusal = 30 * time.Second
	maxRefusal = 10 * time.Minute
	// maxFailures in a row pause a pool.
	maxFailures = 3
)

// health is what the outcomes of launches say about the next ones.
type health struct {
	// refusals has the offers that have not worked since they were refused, by name.
	refusals map[string]offerRefusal
	history  spotpolicy.History
	failures int
	// pauseReason is set until the pause is journaled.
	pauseReason string
}

type offerRefusal struct {
	reason string
	delay  time.Duration
	until  time.Time
}

func (h *health) refusedOffers(now time.Time) map[string]string {
	reasons := map[string]string{}
	for offer, r := range h.refusals {
		if now.Before(r.until) {
			reasons[offer] = r.reason
		}
	}
	return reasons
}

func (h *health) noteRefusal(offer, reason string, now time.Time) {
	h.history.Observe(offer, false, now)
	h.avoidOffer(offer, reason, now)
}

// noteNoCapacity also avoids the offers that would get the same answer: there may be hundreds.
func (h *health) noteNoCapacity(asked *volleyv1.Offer, offers []*volleyv1.Offer, err error, now time.Time) {
	h.noteRefusal(asked.GetName(), err.Error(), now)
	shared, isShared := errors.AsType[provider.SharedError](err)
	for _, other := range offers {
		if isShared && shared.AlsoRefuses(asked, other) {
			h.avoidOffer(other.GetName(), err.Error(), now)
		}
	}
}

func (h *health) avoidOffer(offer, reason string, now time.Time) {
	last, delay := h.refusals[offer], minRefusal
	if now.Before(last.until) { // of launches that were made together
		return
	}
	if now.Sub(last.until) < maxRefusal {
		delay = min(2*last.delay, maxRefusal)
	}
	h.refusals[offer] = offerRefusal{storedText(reason), delay, now.Add(delay)}
}

// noteFailure counts towards a pause, at once if the settings are wrong. Where the offers are single hosts, it only
// refuses this one, as long as another may work.
func (h *health) noteFailure(offer string, offers []*volleyv1.Offer, reason string, isOfSettings bool, now time.Time) {
	if slices.ContainsFunc(offers, func(o *volleyv1.Offer) bool {
		return o.GetMaxMachines() == 1 && o.GetName() != offer && h.refusals[o.GetName()].until.IsZero()
	}) {
		h.noteRefusal(offer, reason, now)
		return
	}
	h.failures++
	if isOfSettings {
		h.pauseReason = storedText(reason)
	} else if h.failures >= maxFailures {
		h.pauseReason = storedText(fmt.Sprintf("%d launches in a row have failed, the last on %s: %s", h.failures, offer, reason))
	}
}

func (h *health) noteRunning(offer string, now time.Time) {
	if h.refusals[offer].until.IsZero() {
		h.history.Observe(offer, true, now)
	}
}

func (h *health) noteSuccess(offer string, now time.Time) {
	h.failures = 0
	if !now.Before(h.refusals[offer].until) {
		delete(h.refusals, offer)
	}
}

func (h *health) forgetFailures() {
	h.failures, h.pauseReason = 0, ""
	clear(h.refusals)
}
