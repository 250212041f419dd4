// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/runlock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// stoppingRunTimeout bounds the wait for a terminated job: one whose node is lost ends only with its leases.
const stoppingRunTimeout = 15 * time.Second

// scriptRuns ends the jobs of scripts that were killed together with their command. Their name does not show that, since a
// script runs many jobs of one name side by side. Its errors are left to the submit, which meets them too.
type scriptRuns struct {
	locks   runlock.Folder // empty: there is no place for them
	release func()
}

// newScriptRuns keeps the locks in .volley. For a cluster they are in the user's cache, apart for each machine and project.
func newScriptRuns(a *app, stateDir string, spec *volleyv1.JobSpec) *scriptRuns {
	if stateDir != "" {
		return &scriptRuns{locks: runlock.Folder(filepath.Join(stateDir, "runs"))}
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return &scriptRuns{}
	}
	to, _ := a.resolveTarget()
	host, _ := os.Hostname()
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", to.Addr, host, spec.GetSubmitDir()))
	return &scriptRuns{locks: runlock.Folder(filepath.Join(cache, "volley", "runs", fmt.Sprintf("%x", sum[:12])))}
}

// holdJob notes that a job ends with this process. Without the note, the next run warns of the job.
func (s *scriptRuns) holdJob(ctx context.Context, c *client.Client, id string) error {
	d, err := c.Job(ctx, client.Ref{ID: id})
	if err == nil && s.locks != "" {
		s.release, err = s.locks.Hold(id, d.GetJob().GetCreatedAt())
	}
	return err
}

// releaseJob keeps the note if the command could not reach the coordinator to end its job.
func (s *scriptRuns) releaseJob(commandErr *error) {
	if s.release != nil && client.Kind(*commandErr) != client.Unreachable {
		s.release()
	}
}

// terminateAbandoned terminates the abandoned jobs of a name, or with "" all.
func (s *scriptRuns) terminateAbandoned(ctx context.Context, c *client.Client, name string) {
	s.locks.VisitAbandoned(func(id string, createdAt int64) bool {
		d, err := c.Job(ctx, client.Ref{ID: id})
		switch job := d.GetJob(); {
		case err != nil:
			return client.Kind(err) == client.NotFound
		case job.GetCreatedAt() != createdAt, client.Terminal(job.GetState()):
			return true
		case name != "" && job.GetName() != name:
			return false
		}
		return c.Terminate(ctx, id, reasonSuperseded) == nil
	})
}

// awaitStoppingRuns waits for the terminated jobs of a name. Until they have ended, they add results and change their table.
func awaitStoppingRuns(ctx context.Context, c *client.Client, name string) error {
	ctx, cancel := context.WithTimeout(ctx, stoppingRunTimeout)
	defer cancel()
	for job, err := range c.List(ctx, &volleyv1.ListJobsRequest{Name: name, States: unfinishedStates}) {
		if err != nil {
			return err
		}
		if !job.GetTerminated() || job.GetHidden() {
			continue
		}
		for _, err := range c.Watch(ctx, job.GetId(), time.Second) {
			if err != nil {
				return err
			}
		}
	}
	return nil
}
