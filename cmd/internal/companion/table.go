// SPDX-License-Identifier: Apache-2.0

package companion

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/rowfiles"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/builtin"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A row waits for its part half as long as the writer has run, within these bounds. So the first rows appear soon,
// and a long job makes few small files.
const (
	minPartInterval = 2 * time.Second
	maxPartInterval = 5 * time.Minute
)

// rewritePauseFactor times the duration of a rewrite passes before the next, unless the tasks end. Else columns that
// keep appearing would cost quadratic time.
const rewritePauseFactor = 10

// WriteTable is the Program for JobSpec.results.
func WriteTable(ctx context.Context, t Task) error {
	if t.Spec.GetResults().GetWrittenByTasks() {
		return publishIfReachable(ctx, t)
	}
	if LeavesRowsToClient(t.Spec) {
		return nil
	}
	return WriteRows(ctx, t)
}

// LeavesRowsToClient reports whether a job's table of rows is a folder of a machine that may be away while the job runs.
func LeavesRowsToClient(spec *volleyv1.JobSpec) bool {
	table := spec.GetResults()
	return table != nil && !table.GetWrittenByTasks() && !destination.IsURL(table.GetTo()) && builtin.IsRemotePool(spec.GetPlacement().GetPool())
}

// WriteRows writes the rows of a job into its table, and returns when its tasks have ended.
func WriteRows(ctx context.Context, t Task) error {
	ctx = remote.WithWaitForServer(ctx)
	for {
		if err := writeUntilColumnsChange(ctx, t); !errors.Is(err, tablefolder.ErrColumnsChanged) {
			return err
		}
	}
}

// writeUntilColumnsChange follows the job's rows from their beginning.
func writeUntilColumnsChange(ctx context.Context, t Task) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o := tableOptions(t)
	if err := setTableOwner(ctx, t, &o); err != nil {
		return err
	}
	jobs, err := t.Client.Describe(ctx, false, t.Job)
	if err != nil {
		return err
	}
	if len(jobs) > 0 {
		o.SubmittedAt = jobs[0].GetJob().GetCreatedAt()
	}
	stream, err := volleyv1.NewJobServiceClient(t.Conn).ListResults(ctx, &volleyv1.ListResultsRequest{JobId: t.Job, Records: o.Rows == export.Records, Follow: true})
	if err != nil {
		return err
	}
	table := tablefolder.NewWriter(o)
	defer table.Close()
	began := time.Now()
	var nextFlush, nextRewrite time.Time
	for err == nil {
		var m *volleyv1.ListResultsResponse
		m, err = stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return table.Finish(ctx)
		case len(m.GetRows()) > 0:
			err = addRows(ctx, table, m.GetRows(), t.Spec)
		case m.GetCaughtUp() && time.Now().After(nextFlush):
			err = table.Flush(ctx)
			nextFlush = time.Now().Add(min(max(time.Since(began)/2, minPartInterval), maxPartInterval))
			if nextRewrite.IsZero() {
				nextRewrite = time.Now().Add(rewritePauseFactor * time.Since(began))
			}
		}
	}
	for errors.Is(err, tablefolder.ErrColumnsChanged) && time.Now().Before(nextRewrite) {
		if _, ended := stream.Recv(); ended != nil {
			break
		}
	}
	return err
}

func tableOptions(t Task) tablefolder.Options {
	o := tablefolder.Options{
		To: t.Spec.GetResults().GetTo(), Format: export.Format(t.Spec.GetResults().GetFormat()), JobName: t.Spec.GetName(), JobID: t.Job,
		FileFolders: rowfiles.FoldersOf(t.Spec),
		IsSlotUser:  os.Getenv(destination.SlotUserVariable) != "",
		CheckLease: func(ctx context.Context) error {
			_, err := t.Client.Describe(ctx, false, t.Job) // any call needs the lease
			return err
		},
	}
	if t.Spec.GetSpace().GetMap().GetData() != nil {
		o.Rows = export.Records
	}
	return o
}

// addRows gives the tasks of a plain array their index as a parameter, since nothing else tells them apart. It
// also marks the tasks that a stop rule has ended, whose values are not final.
func addRows(ctx context.Context, table *tablefolder.Writer, rows []*volleyv1.Child, spec *volleyv1.JobSpec) error {
	for _, row := range rows {
		if spec.GetSpace().GetArray() > 0 {
			row.Params = fmt.Sprintf(`{"index":%d}`, row.GetIndex())
		}
		if spec.GetStop() != nil {
			members := strings.TrimSuffix(strings.TrimPrefix(row.GetParams(), "{"), "}")
			row.Params = fmt.Sprintf(`{%s"stoppedEarly":%t}`, strings.TrimPrefix(members+",", ","), row.GetStopped() != nil)
		}
		if err := table.Add(ctx, row); err != nil {
			return err
		}
	}
	return nil
}
