// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"crypto/sha256"
	"io"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxUnitBytes bounds a unit, which stays in the state.
	maxUnitBytes = 256 << 10
	// maxReceiptBytes bounds those of one call, which pass the journal.
	maxReceiptBytes = 8 << 20
)

// unitService completes the records of maps that are planned by unit.
type unitService struct {
	volleyv1.UnimplementedUnitServiceServer

	engine  Engine
	blobs   *BlobService
	outputs *jobresults.OutputStore
}

// AddUnits implements UnitService.
func (s *unitService) AddUnits(ctx context.Context, req *volleyv1.AddUnitsRequest) (*volleyv1.AddUnitsResponse, error) {
	op := &journalv1.AddUnits{AddedBefore: req.GetAddedBefore(), Units: req.GetUnits(), IsLast: req.GetIsLast(), Receipts: req.GetReceipts()}
	if err := request.ViewWholeJobFor(ctx, s.engine, request.ChangeJob, req.GetJobId(), func(_ *state.State, j *state.Job) { op.Job = j.ID }); err != nil {
		return nil, err
	}
	if len(op.GetReceipts()) > maxReceiptBytes {
		return nil, request.Invalid("receipts has %d bytes: at most %d are possible", len(op.GetReceipts()), maxReceiptBytes)
	}
	var digests [][]byte
	for _, u := range req.GetUnits() {
		if err := checkUnit(u); err != nil {
			return nil, err
		}
		digests = append(digests, dataset.BlobsOfUnit(u)...)
	}
	hidden, err := s.blobs.hiddenFromSubmit(ctx, digests)
	if err != nil {
		return nil, err
	}
	if err := s.keepBlobs(ctx, hidden, digests); err != nil {
		return nil, err
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_AddUnits{AddUnits: op}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.AddUnitsResponse{}, nil
}

// keepBlobs makes sure that the blobs of units are there, and outlast this coordinator.
func (s *unitService) keepBlobs(ctx context.Context, hidden map[string]bool, digests [][]byte) error {
	if err := s.blobs.checkAllStored(ctx, hidden, digests, func([]byte) string { return "units" }); err != nil {
		return err
	}
	s.blobs.claims.NoteSubmitted(request.RightsOf(ctx).User, digests)
	if s.blobs.peers == nil || len(digests) == 0 {
		return nil
	}
	return request.ToStatus(s.blobs.peers.Replicate(ctx, digests))
}

func checkUnit(u *volleyv1.Unit) error {
	if proto.Size(u) > maxUnitBytes {
		return request.Invalid("unit %s has %d bytes: at most %d are possible", request.Clip(u.GetName()), proto.Size(u), maxUnitBytes)
	}
	if slices.ContainsFunc(dataset.BlobsOfUnit(u), func(digest []byte) bool { return len(digest) != sha256.Size }) {
		return request.Invalid("unit %s names a blob by something else than a SHA-256", request.Clip(u.GetName()))
	}
	for _, pieces := range [][]*volleyv1.IdentityPiece{u.GetIdentities(), u.GetKeys()} {
		records := uint64(0)
		for _, p := range pieces {
			records += uint64(p.GetRecords())
		}
		if records != u.GetRecords() {
			return request.Invalid("unit %s has %d records, and identities or keys for %d", request.Clip(u.GetName()), u.GetRecords(), records)
		}
	}
	return nil
}

// OpenUnit implements UnitService.
func (s *unitService) OpenUnit(ctx context.Context, req *volleyv1.OpenUnitRequest) (*volleyv1.OpenUnitResponse, error) {
	found, err := s.findUnit(ctx, req)
	if err != nil || found.GetUnit() != nil {
		return found, err
	}
	for _, piece := range req.GetPieces() {
		if _, err := s.outputs.WriteBlob(ctx, func(w io.Writer) error {
			_, err := w.Write(piece)
			return err
		}); err != nil {
			return nil, request.ToStatus(err)
		}
	}
	if req.GetRead() == nil {
		return found, nil
	}
	if err := checkUnit(req.GetRead()); err != nil {
		return nil, err
	}
	if err := s.blobs.checkAllStored(ctx, nil, dataset.BlobsOfUnit(req.GetRead()), func([]byte) string { return "read" }); err != nil {
		return nil, err
	}
	op := &journalv1.ReadUnit{Job: req.GetJob(), Task: req.GetTask(), Unit: req.GetRead()}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_ReadUnit{ReadUnit: op}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return s.findUnit(ctx, req)
}

// findUnit answers only the holder of the task.
func (s *unitService) findUnit(ctx context.Context, req *volleyv1.OpenUnitRequest) (*volleyv1.OpenUnitResponse, error) {
	var found *volleyv1.OpenUnitResponse
	if err := s.engine.View(ctx, func(st *state.State) {
		if l := st.Lease(req.GetLease()); l != nil && l.Job == req.GetJob() && l.Holds(req.GetTask()) {
			found = &volleyv1.OpenUnitResponse{Unit: state.GainedUnitOf(st.Job(l.Job), req.GetTask())}
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	if found == nil {
		return nil, status.Errorf(codes.FailedPrecondition, "lease %d does not hold task %d of job %d", req.GetLease(), req.GetTask(), req.GetJob())
	}
	return found, nil
}
