// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"context"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// silenceWarningPause is the least time between warnings of different tasks, of which a sweep may have thousands.
const silenceWarningPause = 5 * time.Minute

// silenceWarner warns of an unusual silence, and again when that has become three times as long.
type silenceWarner struct {
	last   *volleyv1.Silence
	lastAt time.Time
}

func (w *silenceWarner) isNews(s *volleyv1.Silence, now time.Time) bool {
	switch {
	case s == nil:
		return false
	case s.GetTask() != w.last.GetTask():
		return now.Sub(w.lastAt) >= silenceWarningPause
	}
	return s.GetAttempt() != w.last.GetAttempt() || s.GetSilentMs() >= 3*w.last.GetSilentMs()
}

func (w *silenceWarner) warnOfJob(ctx context.Context, f *Follower, job *volleyv1.Job, now time.Time) {
	if s := job.GetSilence(); w.isNews(s, now) && !f.Stopping {
		*w = silenceWarner{s, now}
		f.showWarnings(ctx, job, finding.OfSilence(s))
	}
}
