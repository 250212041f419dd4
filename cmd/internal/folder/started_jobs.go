// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/download"
)

// startedDir has an empty file for each job that runs although no command follows it, named by its id. Whichever
// process runs the folder's tasks leaves a background process for these, even if none of their tasks has begun.
const startedDir = "started"

func markStarted(dir, id string) error {
	if err := os.MkdirAll(filepath.Join(dir, startedDir), 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, startedDir, id), nil, 0o600)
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
