// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/companion"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// isTableLeftToClient reports whether the companion of an ended job could not reach the folder of its table.
func isTableLeftToClient(job *volleyv1.Job) bool {
	return job.GetHasUnpublishedParts() && job.GetCompanionError() == "" && client.Terminal(job.GetState()) && !job.GetReadOnly()
}

// publishTable makes the table of an ended job from its rows or the parts that its tasks have written, and notes that in job.
func publishTable(ctx context.Context, a *app, s *session, job *volleyv1.Job, spec *volleyv1.JobSpec) (err error) {
	relocation := findRelocation(s, spec)
	spec = relocation.MoveSpec(spec)
	to := spec.GetResults().GetTo()
	fmt.Fprintf(a.err, "fetching the table of job %s into %s\n", job.GetId(), render.Clean(to))
	unlock := tablefolder.LockFolder(to)
	defer unlock()
	if companion.LeavesRowsToClient(spec) {
		err = companion.WriteRows(ctx, companion.Task{Job: job.GetId(), User: job.GetUser(), Spec: spec, Client: s.Client, Conn: s.Conn()})
	} else {
		err = companion.PublishParts(ctx, s.Client, job.GetId(), relocation.MoveSpec)
	}
	if err != nil {
		return fmt.Errorf("the table of results is incomplete: %w; `volley get %s --restore` tries again", err, job.GetId())
	}
	job.HasUnpublishedParts = false
	return nil
}

// publishAwaitedTables publishes the tables that ended jobs have left to a client, and fails for those whose
// folders are not on this machine.
func publishAwaitedTables(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job) (err error) {
	for _, job := range jobs {
		if !isTableLeftToClient(job) {
			continue
		}
		d, jobErr := s.Job(ctx, client.Ref{ID: job.GetId()})
		me, userErr := s.CertifiedUser(ctx)
		if table := d.GetSpec().GetResults(); userErr == nil && isOwnJob(me, job) && tablefolder.HasMarker(ctx, table.GetTo(), table.GetFolderId()) {
			jobErr = publishTable(ctx, a, s, job, d.GetSpec())
		} else if jobErr == nil {
			jobErr = fmt.Errorf("the nodes of job %s could not write its table to %s; its rows are kept, and `volley get %[1]s --restore` writes them on the machine with that folder",
				job.GetId(), render.Clean(table.GetTo()))
		}
		err = errors.Join(err, jobErr)
	}
	return err
}

// restoreTable is `get --restore` for a job whose tasks write its table, or that leaves it to a client.
func restoreTable(ctx context.Context, a *app, s *session, d *volleyv1.JobDetail) error {
	job := d.GetJob()
	to := findRelocation(s, d.GetSpec()).MoveSpec(d.GetSpec()).GetResults().GetTo()
	switch {
	case !client.Terminal(job.GetState()):
		return refusedf("job %s has not ended: `volley wait %[1]s` writes its table then", job.GetId())
	case companion.LeavesRowsToClient(d.GetSpec()) && hasResults(job):
		return publishTable(ctx, a, s, job, d.GetSpec())
	case job.GetRecords().GetDone()+job.GetRecords().GetReused() == 0:
		return refusedf("job %s has no record that is done, so its table stays as it is", job.GetId())
	}
	if err := publishTable(ctx, a, s, job, d.GetSpec()); err != nil {
		return err
	}
	a.printf("table in %s/*.parquet\n", render.Clean(to))
	return nil
}
