// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/runlock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// scriptRuns ends the jobs of scripts that were killed together with their command. Their name does not show that, since a
// script runs many jobs of one name side by side. Its errors are left to the submit, which meets them too.
type scriptRuns struct {
	locks   runlock.Folder // empty: there is no place for them
	release func()
}

// newScriptRuns keeps the locks in .volley. For a cluster they are in the user's cache, apart for each machine and project.
func newScriptRuns(o *folder.Opener, stateDir string, spec *volleyv1.JobSpec) scriptRuns {
	if stateDir != "" {
		return scriptRuns{locks: runlock.Folder(filepath.Join(stateDir, "runs"))}
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return scriptRuns{}
	}
	to, _ := o.FindCluster()
	host, _ := os.Hostname()
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", to.Addr, host, spec.GetSubmitDir()))
	return scriptRuns{locks: runlock.Folder(filepath.Join(cache, "volley", "runs", fmt.Sprintf("%x", sum[:12])))}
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
func (s *scriptRuns) releaseJob(commandErr error) {
	if s.release != nil && client.Kind(commandErr) != client.Unreachable {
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
		return c.Terminate(ctx, id, ReasonSuperseded) == nil
	})
}
