// SPDX-License-Identifier: Apache-2.0

package companion

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/rowfiles"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TableOptions describes the table of a user's job that may have no number yet.
func TableOptions(ctx context.Context, c *client.Client, user string, spec *volleyv1.JobSpec) (tablefolder.Options, error) {
	t := Task{User: user, Spec: spec, Client: c}
	o := tableOptions(t)
	err := setTableOwner(ctx, t, &o)
	return o, err
}

// SeesTable reports whether a job's results.to and results.files are, for its companion, the folders that the user means.
func SeesTable(ctx context.Context, spec *volleyv1.JobSpec) bool {
	table := spec.GetResults()
	// Only the commands of a .volley directory set base_env, and its companions are on their machine.
	if destination.IsURL(table.GetTo()) || len(spec.GetBaseEnv()) > 0 {
		return true
	}
	if table.GetFolderId() != "" {
		return tablefolder.HasMarker(ctx, table.GetTo(), table.GetFolderId()) && rowfiles.FoldersOf(spec).AreVisible()
	}
	// No client has opened the table: the job is a schedule's, or the path has a value that was not known then.
	for _, dir := range []string{spec.GetSubmitDir(), filepath.Dir(table.GetTo())} {
		if _, err := os.Stat(dir); err == nil {
			return true
		}
	}
	return false
}

// LeavesTableToClient reports whether an error of a companion only says that the tasks' user may not write a folder
// that the job's owner may.
func LeavesTableToClient(spec *volleyv1.JobSpec, err error) bool {
	return spec.GetResults().GetFolderId() != "" && len(spec.GetBaseEnv()) == 0 && (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS))
}

// publishIfReachable is WriteTable for a job whose tasks write the parts.
func publishIfReachable(ctx context.Context, t Task) error {
	if !SeesTable(ctx, t.Spec) {
		return nil
	}
	err := PublishParts(ctx, t.Client, t.Job, nil)
	if LeavesTableToClient(t.Spec, err) {
		return nil
	}
	return err
}

// PublishParts makes the parts that the tasks of a job write its table, and returns when they have ended. A command
// calls it for an ended job whose companion could not reach the folder. relocate changes the stored spec, and may be nil.
func PublishParts(ctx context.Context, c *client.Client, job string, relocate func(*volleyv1.JobSpec) *volleyv1.JobSpec) error {
	ctx = remote.WithWaitForServer(ctx)
	d, err := c.Job(ctx, client.Ref{ID: job})
	if err != nil {
		return err
	}
	if relocate != nil {
		d.Spec = relocate(d.GetSpec())
	}
	o, err := publisherOptions(ctx, c, job, d)
	if err != nil {
		return err
	}
	table := tablefolder.NewPublisher(o)
	for m, err := range c.FollowParts(ctx, job) {
		if err == nil {
			err = table.AddRows(m)
		}
		if err == nil && m.GetCaughtUp() {
			err = table.Publish(ctx)
		}
		if err != nil {
			return err
		}
	}
	if err := table.Finish(ctx); err != nil {
		return err
	}
	return c.ReleaseParts(ctx, job)
}

func publisherOptions(ctx context.Context, c *client.Client, job string, d *volleyv1.JobDetail) (o tablefolder.PublisherOptions, err error) {
	t := Task{Job: job, User: d.GetJob().GetUser(), Spec: d.GetSpec(), Client: c}
	o.Options, o.SubmittedAt = tableOptions(t), d.GetJob().GetCreatedAt()
	o.Adds = d.GetSpec().GetResults().GetAdds()
	o.FolderID = d.GetSpec().GetResults().GetFolderId()
	o.Compacts = d.GetSpec().GetResults().GetCompacts()
	o.OnFailedMerge = func(err error) {
		fmt.Fprintf(os.Stderr, "volley: %s has all its rows, but was not compacted: %v\n", o.To, err)
	}
	if o.Job, err = strconv.ParseUint(d.GetJob().GetId(), 10, 64); err != nil {
		return o, err
	}
	o.Download = func(ctx context.Context, digest []byte, w io.Writer) error {
		return markMissing(c.ReadOutput(ctx, job, digest, w))
	}
	o.MayStillPublish = func(ctx context.Context, number uint64) (bool, error) {
		found, err := c.Describe(ctx, false, strconv.FormatUint(number, 10))
		if err != nil || len(found) == 0 {
			return false, err
		}
		other := found[0].GetJob() // the next run continues a newer job that has ended
		return other.GetName() == o.JobName && (number > o.Job || !client.Terminal(other.GetState())), nil
	}
	err = setTableOwner(ctx, t, &o.Options)
	return o, err
}
