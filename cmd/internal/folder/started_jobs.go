// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/download"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// startedDir has a file for each job that runs although no command follows it, named by its id, with a line for each of its
// pools. Whichever process runs the folder's tasks leaves a background process for these, even if none of their tasks has begun.
const startedDir = "started"

func markStarted(dir, id string, pools []string) error {
	if err := os.MkdirAll(filepath.Join(dir, startedDir), 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, startedDir, id), []byte(strings.Join(pools, "\n")), 0o600)
}

// IsStarted reports whether an unfinished job was given to Session.StartJob. It does not end with a command that waits for it.
func IsStarted(dir, id string) bool {
	_, err := os.Stat(filepath.Join(dir, startedDir, id))
	return err == nil
}

// pruneStartedJobs delivers and forgets the started jobs that have ended, and returns the others.
func pruneStartedJobs(ctx context.Context, s *Session) (unfinished []string) {
	dir := filepath.Join(s.Dir(), startedDir)
	marks, _ := os.ReadDir(dir) // most folders have none
	for _, mark := range marks {
		d, err := s.Job(ctx, client.Ref{ID: mark.Name()})
		switch {
		case err != nil && client.Kind(err) != client.NotFound:
		case err != nil || client.Terminal(d.GetJob().GetState()):
			if download.Delivers(d.GetSpec()) {
				deliverUnattended(ctx, s, d.GetJob())
			}
			if ctx.Err() != nil {
				continue // the next process completes the delivery
			}
			_ = os.Remove(filepath.Join(dir, mark.Name()))
		default:
			unfinished = append(unfinished, mark.Name())
		}
	}
	return unfinished
}

// listStartedPools returns the pools of the started jobs. It needs no coordinator.
func listStartedPools(dir string) (pools []string) {
	marks, _ := os.ReadDir(filepath.Join(dir, startedDir)) // most folders have none
	for _, mark := range marks {
		text, _ := os.ReadFile(filepath.Join(dir, startedDir, mark.Name())) // its job may just have ended
		pools = append(pools, strings.Fields(string(text))...)
	}
	return pools
}

// hasLiveStartedJob reports whether a started job will go on if this process stays.
func hasLiveStartedJob(ctx context.Context, s *Session) bool {
	return slices.ContainsFunc(pruneStartedJobs(ctx, s), func(id string) bool {
		e, _ := s.Client.Explain(ctx, client.Ref{ID: id}) // in doubt, jobs go on
		return !needsUser(e) && !awaitsRelease(ctx, s.Client, id, e)
	})
}

// needsUser reports whether a job waits for something that time does not bring, as it does a permit, a retry or a machine.
func needsUser(e *volleyv1.ExplainJobResponse) bool {
	if cause := e.GetCause().GetExplanation(); cause != nil {
		e = cause
	}
	return e.GetTier() == volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED
}

// awaitsRelease reports whether a job is held, or waits for one that is, and no task of that job runs.
func awaitsRelease(ctx context.Context, c *client.Client, id string, e *volleyv1.ExplainJobResponse) bool {
	if cause := e.GetCause(); cause.GetExplanation() != nil {
		id, _, _ = strings.Cut(cause.GetJobId(), ":")
		e = cause.GetExplanation()
	}
	if e.GetTier() != volleyv1.WaitTier_WAIT_TIER_HELD { // also the tier of a job whose pool is disabled
		return false
	}
	d, _ := c.Job(ctx, client.Ref{ID: id}) // in doubt, jobs go on
	return d.GetJob().GetHeld() && !HasActiveTasks(d.GetJob())
}

func isHeld(ctx context.Context, c *client.Client, id string) bool {
	d, _ := c.Job(ctx, client.Ref{ID: id}) // the call that follows has the error
	return d.GetJob().GetHeld()
}

func hasStartedJobs(dir string) bool {
	marks, _ := os.ReadDir(filepath.Join(dir, startedDir)) // most folders have none
	return len(marks) > 0
}
