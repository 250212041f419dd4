// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/text/failure"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// warnOfFailedStart stays a moment with a job whose hosts may have to build its environment. Most builds that fail do so at
// once, and the user would learn of it only on coming back.
func warnOfFailedStart(ctx context.Context, a *app, s *session, id string) {
	ref := client.Ref{ID: id}
	failed, gaveUp := watchStart(func() *volleyv1.ExplainJobResponse {
		e, _ := s.Explain(ctx, ref) // the job is submitted either way
		return e
	})
	switch {
	case failed != nil:
		fmt.Fprint(a.err, progress.FailureNotice(a.style(a.err), ref, failure.Kind(failed), nil))
	case gaveUp:
		fmt.Fprintf(a.err, "job %s has not started yet: `volley why %s` says how far the hosts are\n", id, id)
	}
}

// watchStart asks about a job until it fails, runs, or waits for something other than its hosts.
func watchStart(explain func() *volleyv1.ExplainJobResponse) (failed *volleyv1.FailureGroup, gaveUp bool) {
	const patience, pause = 15 * time.Second, 250 * time.Millisecond
	// Between a worker's arrival and its first lease the job seems to wait for room, so only a second such answer counts.
	wasAboutToStart := true
	for began := time.Now(); time.Since(began) < patience; time.Sleep(pause) {
		e := explain()
		if failures := e.GetFailures(); len(failures) > 0 {
			return failures[0], false
		}
		if e.GetState() == volleyv1.JobState_JOB_STATE_RUNNING || client.Terminal(e.GetState()) {
			return nil, false
		}
		isAboutToStart := e.GetTier() == volleyv1.WaitTier_WAIT_TIER_NO_WORKERS || e.GetTier() == volleyv1.WaitTier_WAIT_TIER_DISPATCHING
		if !isAboutToStart && !wasAboutToStart {
			return nil, false
		}
		wasAboutToStart = isAboutToStart
		if len(e.GetWaits()) == 0 && time.Since(began) > patience/3 { // no host builds: it may wait behind other tasks
			break
		}
	}
	return nil, true
}
