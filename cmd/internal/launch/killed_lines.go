// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/runlock"
)

// lineLocksOf has the locks of the one-line jobs that work in the user's folder.
func lineLocksOf(stateDir string) runlock.Folder {
	return runlock.Folder(filepath.Join(stateDir, "runs", "lines"))
}

// endKilledLines ends those whose command was killed. Like xargs, they must not go on to write there beside the next
// job. stateDir is empty for a cluster. Errors are left to the submit, which meets them too.
func endKilledLines(ctx context.Context, c *client.Client, stateDir string, note func(string)) {
	if stateDir == "" {
		return
	}
	lineLocksOf(stateDir).VisitAbandoned(func(id string, createdAt int64) bool {
		d, err := c.Job(ctx, client.Ref{ID: id})
		switch job := d.GetJob(); {
		case err != nil:
			return client.Kind(err) == client.NotFound
		case job.GetCreatedAt() != createdAt, client.Terminal(job.GetState()), folder.IsStarted(stateDir, id):
			return true
		}
		note(fmt.Sprintf("ending job %s, whose command was killed; its line with --keep-done runs what is left", id))
		return c.Terminate(ctx, id, ReasonSuperseded) == nil
	})
}

// reviveKilledLine spares a job that the user has asked for again.
func reviveKilledLine(stateDir, id string) {
	lineLocksOf(stateDir).VisitAbandoned(func(killed string, _ int64) bool { return killed == id })
}
