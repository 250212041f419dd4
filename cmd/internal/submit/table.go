// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/companion"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/sandbox"
)

// tableOpener opens the tables that tasks write, for one user.
type tableOpener struct {
	client *client.Client
	user   string
	// isForCluster: the tasks may have other users than this process.
	isForCluster bool
	// onlyLooks makes nothing.
	onlyLooks bool
	// reuses is false for a job that runs all its records.
	reuses bool
}

// openTables opens the tables of a job and its steps. Those of a schedule are only checked.
func openTables(ctx context.Context, s *Submitter, j *Job) (warnings []string, _ error) {
	for _, part := range j.withSteps() {
		table := part.Spec.GetResults()
		if !table.GetWrittenByTasks() || hasLatePath(part.Spec) {
			continue
		}
		user, err := submittingUser(ctx, s)
		if err != nil {
			return warnings, err
		}
		o := j.options
		opener := tableOpener{client: s.Client, user: user, isForCluster: s.Embedded == nil && !builtin.IsRemotePool(o.Pool), onlyLooks: o.DryRun || o.Stored, reuses: j.Reuses() || o.Stored}
		more, err := opener.openTable(ctx, part.Spec)
		if o.Stored {
			table.Inventory = nil
		}
		if _, isCall := errors.AsType[*client.Error](err); err != nil && !isCall && ctx.Err() == nil {
			err = j.withSourcePosition(&client.Error{Kind: client.Invalid, Msg: err.Error()})
		}
		if err != nil {
			return warnings, err
		}
		warnings = append(warnings, more...)
	}
	return warnings, nil
}

// submittingUser returns the user that a new job will have.
func submittingUser(ctx context.Context, s *Submitter) (string, error) {
	if s.Embedded != nil {
		return credential.LoginName(), nil
	}
	me, err := s.Client.WhoAmI(ctx)
	if status.Code(err) == codes.Unimplemented || me.GetLocal() {
		return credential.LoginName(), nil
	}
	return me.GetIdentity().GetName(), err
}

// hasLatePath reports whether results.to has a placeholder that a flow or a schedule fills in.
func hasLatePath(spec *volleyv1.JobSpec) bool {
	return spec.GetDeferred().GetRecords().GetStored() && strings.Contains(strings.TrimPrefix(spec.GetResults().GetTo(), spec.GetSubmitDir()), "{")
}

// reopenTable is openTables in the companion of a deferred job. If that cannot reach the folder, the job keeps the
// inventory of its submit.
func reopenTable(ctx context.Context, c *client.Client, user string, spec *volleyv1.JobSpec) (warnings []string, _ error) {
	if !spec.GetResults().GetWrittenByTasks() || spec.GetDeferred() != nil || !companion.SeesTable(ctx, spec) {
		return nil, nil
	}
	wasOpened := spec.GetResults().GetFolderId() != ""
	warnings, err := tableOpener{client: c, user: user, reuses: true}.openTable(ctx, spec)
	if companion.LeavesTableToClient(spec, err) || wasOpened && err == nil { // the submit has warned
		return nil, nil
	}
	return warnings, err
}

// openTable enters the folder's id and inventory in the spec.
func (t tableOpener) openTable(ctx context.Context, spec *volleyv1.JobSpec) (warnings []string, _ error) {
	o, err := companion.TableOptions(ctx, t.client, t.user, spec)
	if err != nil {
		return nil, err
	}
	if t.isForCluster && sandbox.PathToShow(o.To+"/part", "") == "" { // else sandboxed tasks do not see it anyway
		o.IsSlotUser = true
	}
	open := tablefolder.Open
	if t.onlyLooks {
		open = tablefolder.Inspect
	}
	opened, err := open(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("results.to: %w", err)
	}
	spec.Results.FolderId, spec.Results.Inventory = opened.FolderID, opened.Inventory.Encode()
	if len(opened.Foreign) > 0 {
		warnings = append(warnings, render.Clean(fmt.Sprintf("%s%s has other Parquet files, which stay, and which readers will take for parts of the table: %s",
			warningPrefix, o.To, render.FirstNames(opened.Foreign))))
	}
	if rows := opened.Inventory.PublishedRows(); rows > 0 && !t.reuses { // such a job has no plan
		warnings = append(warnings, DroppedRowsText(rows))
	}
	return warnings, nil
}

// DroppedRowsText tells of PlanJobResponse.dropped_rows.
func DroppedRowsText(rows uint64) string {
	return render.Plural(rows, "row") + " of the table will be dropped"
}
