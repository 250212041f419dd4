// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/pausescope"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Each ledger has all pauses of its limit, so they and their areas are bounded.
const (
	maxCredentialPauses = 256
	maxAreas            = 32
)

// credentialPause is the pause of one resource of one credential.
type credentialPause struct {
	serverPause
	scope *volleyv1.PauseScope // replaced, never written to
}

// credentialPauses has the pauses of a limit with pause_per_credential.
type credentialPauses struct {
	list []*credentialPause
	// recheckAt is when the first pause ends for which a request was set aside; 0: none is known to last.
	recheckAt clock.Moment
}

// pauseScope pauses the scope of a signal, and reports whether that was not paused before. ok is false if the pause cannot
// be kept apart, and so must be one of the whole limit.
func (c *credentialPauses) pauseScope(now clock.Moment, s *volleyv1.LimitSignal) (isNew, ok bool) {
	scope := s.GetScope()
	if scope == nil || max(len(scope.GetCredential()), len(scope.GetResource())) > pausescope.MaxNameBytes {
		return false, false
	}
	c.list = slices.DeleteFunc(c.list, func(p *credentialPause) bool { return !p.isPauseRecent(now) })
	at := slices.IndexFunc(c.list, func(p *credentialPause) bool {
		return p.scope.GetCredential() == scope.GetCredential() && p.scope.GetResource() == scope.GetResource()
	})
	if at < 0 {
		at = len(c.list)
		if at >= maxCredentialPauses {
			return false, false
		}
		c.list = append(c.list, &credentialPause{})
	}
	p := c.list[at]
	areas := slices.Concat(p.scope.GetAreas(), scope.GetAreas())
	slices.Sort(areas)
	areas = slices.Compact(areas)
	p.scope = &volleyv1.PauseScope{Credential: scope.GetCredential(), Resource: scope.GetResource(), Areas: areas[:min(len(areas), maxAreas)]}
	isNew = now >= p.pausedUntil
	p.extendPause(now, s)
	return isNew, true
}

// holdRequest reports whether a request of the scope must be set aside, and notes when to look at it again.
func (c *credentialPauses) holdRequest(now clock.Moment, scope *volleyv1.PauseScope) bool {
	for _, p := range c.list {
		if p.pausedUntil > now && pausescope.Covers(p.scope, scope) {
			if c.recheckAt <= now || p.pausedUntil < c.recheckAt {
				c.recheckAt = p.pausedUntil
			}
			return true
		}
	}
	return false
}

// describePauses returns the pauses that last. unix is the wall-clock time in milliseconds.
func (c *credentialPauses) describePauses(now clock.Moment, unix int64, limit string) (list []*volleyv1.Pause) {
	for _, p := range c.list {
		if p.pausedUntil > now {
			m := p.describePause(now, unix, limit, "")
			m.Scope = p.scope
			list = append(list, m)
		}
	}
	return list
}

func (c *credentialPauses) writeLedger(now clock.Moment) (list []*journalv1.CredentialPause) {
	for _, p := range c.list {
		if p.pausedUntil > now {
			list = append(list, &journalv1.CredentialPause{Scope: p.scope, Until: int64(p.pausedUntil), Job: p.pauseJob})
		}
	}
	return list
}

// restoreFromLedger continues the pauses of a ledger whose clock is shift nanoseconds behind.
func (c *credentialPauses) restoreFromLedger(list []*journalv1.CredentialPause, shift int64) {
	for _, m := range list {
		c.list = append(c.list, &credentialPause{serverPause{pausedUntil: clock.Moment(m.GetUntil() + shift), pauseJob: m.GetJob()}, m.GetScope()})
	}
}
