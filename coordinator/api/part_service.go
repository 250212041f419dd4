// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A round of FollowParts reads the states of all tasks. The next one waits minPartPause, and partPauseFactor times as
// long as that took, unless the tasks end.
const (
	minPartPause    = 200 * time.Millisecond
	partPauseFactor = 50
)

// partService serves the publishers of tables whose parts the tasks write.
type partService struct {
	volleyv1.UnimplementedPartServiceServer

	engine Engine
	hub    *hub
	points *points.Cache
	blobs  *BlobService
}

// FollowParts implements PartService.
func (s *partService) FollowParts(req *volleyv1.FollowPartsRequest, stream grpc.ServerStreamingServer[volleyv1.FollowPartsResponse]) error {
	ctx := stream.Context()
	var w *watcher
	var job uint64
	var spec *volleyv1.JobSpec
	err := request.ViewWholeJobFor(ctx, s.engine, request.ReadJob, req.GetJobId(), func(st *state.State, j *state.Job) {
		job, spec = j.ID, j.Spec
		w, _ = s.hub.watch(st, j, minInterval)
	})
	if w != nil {
		defer w.close()
	}
	if err != nil {
		return err
	}
	if !spec.GetResults().GetWrittenByTasks() || points.DataOf(spec) == nil || spec.GetDeferred() != nil {
		return request.Invalid("job %d has no parts: its tasks do not write its table, or it has no records yet", job)
	}
	p, err := s.points.Get(job, spec)
	if err != nil {
		return request.ToStatus(err)
	}
	defer p.Close()
	if err := p.OpenData(ctx, s.blobs); err != nil {
		return request.ToStatus(fmt.Errorf("list the parts of job %d: %w", job, err))
	}
	return request.ToStatus(s.sendRounds(ctx, w, job, p, stream.Send))
}

func (s *partService) sendRounds(ctx context.Context, w *watcher, job uint64, p *points.Points, send func(*volleyv1.FollowPartsResponse) error) error {
	follower := jobresults.NewPartFollower(s.blobs, p.Set.Records(), send)
	run, err := jobresults.NewRunRecorder(s.engine, s.blobs, p.Spec, p.Set)
	if err != nil {
		return err
	}
	follower.Run = run
	for {
		before, _ := w.newest()
		var gained []*volleyv1.Unit
		progress, ended, began := &jobresults.Progress{ID: job, Spec: p.Spec}, false, time.Now()
		if err := request.ViewJobByNumber(ctx, s.engine, job, func(_ *state.State, j *state.Job) {
			progress.Size, progress.Blocks, ended = j.Size, j.Blocks(), j.TasksEnded()
			progress.InputsChanged = j.HasChangedInput()
			gained = state.GainedUnits(j)
			run.HoldsBackRows = state.HoldsBackRows(j)
		}); err != nil {
			return err
		}
		p.SetGainedUnits(gained, progress.Size)
		follower.GrowTo(p.Set)
		states, err := jobresults.ReadRecordStates(ctx, s.engine, progress, p.Set.Layout(), false)
		if err != nil {
			return err
		}
		if err := run.BeginRound(ctx, progress, states, ended); err != nil {
			return err
		}
		pause := minPartPause + partPauseFactor*time.Since(began)
		if err := follower.SendNew(ctx, states, ended); err != nil || ended {
			return err
		}
		if err := s.awaitNextRound(ctx, w, before.number, pause); err != nil {
			return err
		}
	}
}

// awaitNextRound waits for a reading after the one with that number, and for the pause or the end of the tasks.
func (s *partService) awaitNextRound(ctx context.Context, w *watcher, after uint64, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for isDue := false; ; {
		r, published := w.newest()
		if r.err != nil || r.number > after && (isDue || r.tasksEnded) {
			return r.err
		}
		select {
		case <-published:
		case <-timer.C:
			isDue = true
		case <-ctx.Done():
			return ctx.Err()
		case <-s.hub.closed:
			return errStopping
		}
	}
}

// ReleaseParts implements PartService.
func (s *partService) ReleaseParts(ctx context.Context, req *volleyv1.ReleasePartsRequest) (*volleyv1.ReleasePartsResponse, error) {
	op := &journalv1.ReleaseParts{}
	if err := request.ViewWholeJobFor(ctx, s.engine, request.ChangeJob, req.GetJobId(), func(_ *state.State, j *state.Job) { op.Job = j.ID }); err != nil {
		return nil, err
	}
	if err := checkCompanionServes(ctx, s.engine, request.FormatID(op.GetJob())); err != nil {
		return nil, err
	}
	stored := map[string]bool{}
	if err := jobresults.EachStoredPart(ctx, s.engine, s.blobs, op.GetJob(), func(f *volleyv1.OutputFile) { stored[string(f.GetDigest())] = true }); err != nil {
		return nil, request.ToStatus(err)
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_ReleaseParts{ReleaseParts: op}}); err != nil {
		return nil, request.ToStatus(err)
	}
	if len(stored) > 0 { // at once, since the process of a local run is about to end
		s.blobs.claims.NoteReferenced(stored)
		s.blobs.claims.EndJobClaims(op.GetJob())
		if left, err := s.blobs.sweeper.Sweep(ctx); err != nil || left > 0 {
			s.blobs.sweeper.SweepSoon()
		}
	}
	return &volleyv1.ReleasePartsResponse{}, nil
}
