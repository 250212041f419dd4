// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/job/batchstep"
)

var errNoAccess = errors.New("this node cannot reach the queue of its job: it has neither that .volley nor a context of `volley login`")

// chooseState sets the directory that the opener uses unless there is a cluster. It creates nothing.
func chooseState(o *folder.Opener) error {
	if o.Dir != "" || !o.UsesFolder() {
		return nil
	}
	if dir := os.Getenv(batchstep.StateDirVariable); dir != "" {
		o.Dir = dir
		return nil
	}
	if batchstep.IsInJob() { // a queue of this node's own would take jobs that nobody sees
		o.FindCluster = func() (client.Options, error) { return client.Options{}, errNoAccess }
		return nil
	}
	if _, err := o.FindDir(false); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir, err := folder.FindUserQueue()
	o.Dir = dir
	return err
}

// withQueue calls do, unless there is neither a cluster nor a state directory yet. Users of Slurm only poll, so it also
// brings back the background process if started jobs have lost it.
func withQueue(ctx context.Context, f *Face, do func(*folder.Session) error) error {
	opener := *f.Launcher.Opener
	opener.Notices.Note = func(string) {} // clients parse all that is printed
	return opener.AskExisting(ctx, nil, func(s *folder.Session) error {
		defer s.ContinueStartedOnClose(ctx)
		return do(s)
	})
}
