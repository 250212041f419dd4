// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"errors"
	"slices"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// explainByUnitJobs tells for an exact plan, such as that of a dry run, which records are not new because a job with
// DataSet.units has left them undone. The runs of the table know only the done ones.
func explainByUnitJobs(ctx context.Context, m *recordMatcher) error {
	for _, j := range m.now.unitJobs {
		unexplained := m.todo.Clone()
		unexplained.Subtract(m.failed)
		unexplained.Subtract(m.changed)
		if unexplained.Len() == 0 || m.recordsRead > minRecordsRead {
			return nil
		}
		if err := explainByUnitJob(ctx, m, j, unexplained); err != nil && !errors.Is(err, blob.ErrNotFound) {
			return err
		}
	}
	return nil
}

func explainByUnitJob(ctx context.Context, m *recordMatcher, j *earlierJob, unexplained *sharding.Bitmap) error {
	isAllDone := !j.hasFailedRecords && j.counts.GetSucceeded() == j.Size
	if isAllDone || len(points.DataOf(m.now.Spec).GetIdentities()) == 0 {
		return nil
	}
	set, err := dataset.Open(ctx, j.Spec, m.blobs)
	if err != nil {
		return err
	}
	if err := jobresults.ViewEarlierJob(ctx, m.engine, j.ID, func(job *state.Job) {
		set = set.WithGainedUnits(state.GainedUnits(job), job.Size)
	}); err != nil {
		return err
	}
	states, err := jobresults.ReadRecordStates(ctx, m.engine, &j.Progress, set.Layout(), false)
	if err != nil {
		return err
	}
	undone := states.Done.Complement()
	var pieces []*volleyv1.IdentityPiece
	for _, u := range slices.Concat(set.Units()) {
		pieces = append(pieces, u.GetIdentities()...)
		if records := (sharding.Run{First: u.GetFirstRecord(), Count: u.GetRecords()}); undone.Count(records) > 0 && !hasIdentities(ctx, m.blobs, u) {
			undone.Remove(records)
		}
	}
	pair := jobPair{points.NewIdentityReader(ctx, m.blobs, pieces), points.NewIdentityReader(ctx, m.blobs, points.DataOf(m.now.Spec).GetIdentities())}
	defer func() { m.recordsRead += pair.old.RecordsRead + pair.now.RecordsRead }()
	if j.program != m.now.program {
		return pair.markPaired(undone, unexplained, m.changed)
	}
	inProgress := jobresults.RecordsOfTasks(set.Layout(), j.InProgress)
	return pair.pairAndRemove(undone, unexplained, func(move sharding.Move) {
		m.failed.Add(move.New())
		addMoved(m.inProgress, move, inProgress)
	})
}

// hasIdentities is false for a unit whose pieces only the table has. An older job may have read it.
func hasIdentities(ctx context.Context, blobs dataset.Blobs, u *volleyv1.Unit) bool {
	for _, piece := range u.GetIdentities() {
		file, err := blobs.Open(ctx, piece.GetDigest())
		if err != nil {
			return false
		}
		_ = file.Close() // opened for reading
	}
	return true
}
