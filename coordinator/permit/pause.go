// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// initialBackoff is the pause after a refusal that names no time. It doubles, up to
	// maxBackoff, with each refusal soon after a pause.
	initialBackoff = time.Second
	maxBackoff     = time.Minute
	// backoffMemory is for how many times its length a backoff counts after its end.
	backoffMemory = 4
	// maxPauseReason is in bytes.
	maxPauseReason = 300
)

// serverPause is the pause that a remote service has asked for: of a limit, a key or a credential.
type serverPause struct {
	pausedUntil clock.Moment
	// pauseReason and pauseJob are those of the refusal that has set pausedUntil.
	pauseReason string
	pauseJob    uint64
	// backoff is the length of the last pause after a refusal that named no time.
	backoff time.Duration
}

// extendPause applies the refusals and the hold of a signal, and reports whether the pause now ends later.
func (p *serverPause) extendPause(now clock.Moment, s *volleyv1.LimitSignal) bool {
	hold := time.Duration(min(max(s.GetHoldMs(), 0), 366*24*3600*1000)) * time.Millisecond
	if s.GetRefusals() > 0 && hold == 0 {
		switch {
		case now < p.pausedUntil: // these requests were in flight when the pause began
		case p.isPauseRecent(now):
			p.backoff = clock.NextPause(p.backoff, initialBackoff, maxBackoff)
		default:
			p.backoff = initialBackoff
		}
		hold = p.backoff
	}
	if hold == 0 || now.Add(hold) <= p.pausedUntil {
		return false
	}
	p.pausedUntil = now.Add(hold)
	p.pauseReason = text.Clip(s.GetReason(), maxPauseReason)
	p.pauseJob = s.GetJob()
	return true
}

// isPauseRecent reports whether the pause lasts, or still lengthens the next backoff.
func (p *serverPause) isPauseRecent(now clock.Moment) bool {
	return now.Sub(p.pausedUntil) < backoffMemory*p.backoff
}

// describePause returns the pause as one of a limit and a key. unix is the wall-clock time in milliseconds.
func (p *serverPause) describePause(now clock.Moment, unix int64, limit, key string) *volleyv1.Pause {
	return &volleyv1.Pause{Limit: limit, Key: key, Until: unix + p.pausedUntil.Sub(now).Milliseconds(), Reason: p.pauseReason, Job: p.pauseJob}
}
