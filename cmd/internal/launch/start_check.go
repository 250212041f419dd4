// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// workerPatience bounds the wait for the worker of this machine, or for those of hosts.
	workerPatience  = 15 * time.Second
	startCheckPause = 20 * time.Millisecond
	// secondLookAfter lets a worker that has just started take the place of the last one, which may have been smaller.
	secondLookAfter = 300 * time.Millisecond
)

// NeverStartsError says why a job that was to be left running has been ended.
type NeverStartsError struct {
	Job string
	// Remedy may be empty.
	Reason, Remedy string
}

func (e *NeverStartsError) Error() string {
	return strings.TrimSuffix(e.Reason+"; "+e.Remedy, "; ") + " (job " + e.Job + " has failed)"
}

// chooseStartPatience returns how long to wait for the workers of a job. A queue or a cloud may take hours.
func chooseStartPatience(j *submit.Job) time.Duration {
	if namesPool(j.Spec) && j.Target().GetProvider().GetSsh() == nil {
		return 0
	}
	return workerPatience
}

// endIfNeverStarts returns nil if the job can start, or if that is not known in time.
func endIfNeverStarts(ctx context.Context, s *folder.Session, id string, patience time.Duration) error {
	deadline := time.Now().Add(patience)
	for {
		e, _ := s.Explain(ctx, client.Ref{ID: id}) // the job is submitted either way
		if e.GetTier() == volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED {
			time.Sleep(secondLookAfter)
			e, _ = s.Explain(ctx, client.Ref{ID: id})
		}
		if e.GetTier() == volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED {
			if err := s.Terminate(ctx, id, e.GetReason()); err != nil && client.Kind(err) != client.Refused {
				return err
			}
			return &NeverStartsError{Job: id, Reason: e.GetReason(), Remedy: e.GetRemedy()}
		}
		if e.GetTier() != volleyv1.WaitTier_WAIT_TIER_NO_WORKERS || time.Now().After(deadline) {
			return nil
		}
		if clock.Sleep(ctx, startCheckPause) != nil {
			return nil //nolint:nilerr // an interrupt only ends the wait
		}
	}
}
