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
	const patience, pause = 15 * time.Second, 250 * time.Millisecond
	for began := time.Now(); time.Since(began) < patience; time.Sleep(pause) {
		e, _ := s.Explain(ctx, client.Ref{ID: id}) // the job is submitted either way
		if failures := e.GetFailures(); len(failures) > 0 {
			fmt.Fprint(a.err, progress.FailureNotice(a.style(a.err), client.Ref{ID: id}, failure.Kind(failures[0]), nil))
			return
		}
		isAboutToStart := e.GetTier() == volleyv1.WaitTier_WAIT_TIER_NO_WORKERS || e.GetTier() == volleyv1.WaitTier_WAIT_TIER_DISPATCHING
		if !isAboutToStart || e.GetState() == volleyv1.JobState_JOB_STATE_RUNNING {
			return
		}
		if len(e.GetWaits()) == 0 && time.Since(began) > patience/3 { // no host builds: it may wait behind other tasks
			break
		}
	}
	fmt.Fprintf(a.err, "job %s has not started yet: `volley why %s` says how far the hosts are\n", id, id)
}
