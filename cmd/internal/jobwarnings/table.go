// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"context"
	"fmt"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// dropListingTimeout bounds the wait for the server of a table.
const dropListingTimeout = 10 * time.Second

// checkTable says what the folder of an ended job's table shows that the job has set aside, or has left.
func checkTable(ctx context.Context, s subject) (found []*volleyv1.Finding) {
	table := s.spec.GetResults()
	if table == nil || !client.Terminal(s.job.GetState()) || !s.IsOwn(s.job) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dropListingTimeout)
	defer cancel()
	drops, _ := tablefolder.ListDrops(ctx, table.GetTo())
	for _, d := range drops {
		if hasMadeDrop(ctx, s, d) {
			found = append(found, describeDrop(s.job, table, d)...)
		}
	}
	if table.GetWrittenByTasks() { // its submit has named the other files
		return found
	}
	if names, _ := tablefolder.ListForeign(ctx, table.GetTo(), table.GetFormat()); len(names) > 0 {
		text := fmt.Sprintf("%s has other files, which stay, and which readers will take for parts of the table: %s", table.GetTo(), render.FirstNames(names))
		found = append(found, finding.TableHasOtherFiles.New(table.GetTo(), text))
	}
	return found
}

// hasMadeDrop goes by the drop's ID, which is the time of its job's submit. With `writer: volley` it is the time of the
// drop itself, which a client may make after the job has ended.
func hasMadeDrop(ctx context.Context, s subject, d tablefolder.Drop) bool {
	switch {
	case s.spec.GetResults().GetWrittenByTasks(), d.ID <= s.job.GetCreatedAt():
		return d.ID == s.job.GetCreatedAt()
	case d.ID <= s.job.GetStoppedAt():
		return true
	}
	newest, _ := s.Client.Resolve(ctx, s.job.GetName())
	return newest.ID == s.job.GetId()
}

func describeDrop(job *volleyv1.Job, table *volleyv1.ResultTable, d tablefolder.Drop) (found []*volleyv1.Finding) {
	to := table.GetTo()
	lifetime := submit.DescribeLifetime(d.Rows, d.KeptRows, "until "+d.KeptUntil.Format(time.DateOnly))
	text := fmt.Sprintf("this job has set %s of the table aside %s", render.Plural(d.Rows, "row"), lifetime)
	values := []string{"rows", fmt.Sprint(d.Rows), "restore", submit.RestoreCommandFor(to, d.ID)}
	switch {
	case d.Rows == 0:
	case !table.GetWrittenByTasks(): // its plan does not look at the table
		found = append(found, finding.RowsDropped.New(to, text, values...))
	case job.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED: // its plan has said so too, but long before
		found = append(found, finding.RowsDropped.NewWithRemedy(to, text, "run it again to finish the new rows, or undo that with "+submit.RestoreCommand(to), values...))
	}
	if kept := uint64(len(d.KeptFiles)); kept > 0 {
		found = append(found, finding.TablePartsChanged.New(to, fmt.Sprintf("this job has set aside %s that Volley cannot verify as its own, and keeps until you delete %s",
			render.Plural(kept, "part"), destination.Join(to, tablefolder.KeptPattern))))
	}
	return found
}
