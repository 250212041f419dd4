// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/chunkstream"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/outputstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// cachedOutputJobs is for how many jobs outputService keeps the digests of the outputs.
	cachedOutputJobs = 16
	// outputUploadsAtOnce is how many files of one call are on their way to the object store.
	outputUploadsAtOnce = 4
)

// outputService keeps the content of outputs in the object store, or as blobs if there is none.
type outputService struct {
	volleyv1.UnimplementedOutputServiceServer

	engine Engine
	blobs  *BlobService

	mu sync.Mutex
	// digests has those of the outputs of the jobs that were read lately. The inner maps are immutable.
	digests map[uint64]map[string]bool
}

// PutOutput implements OutputService.
func (s *outputService) PutOutput(stream grpc.ClientStreamingServer[volleyv1.PutOutputRequest, volleyv1.PutOutputResponse]) error {
	m, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return request.Invalid("the stream ended before its first message, which has the digest")
	}
	if err != nil {
		return err
	}
	s.blobs.claims.ClaimForJob(m.GetJob(), m.GetDigest())
	if url := m.GetPoolStore(); url != "" {
		return stream.SendAndClose(&volleyv1.PutOutputResponse{KnowsPoolStore: slices.Contains(s.blobs.poolStores.ListURLs(), url)})
	}
	if s.blobs.outputs != nil {
		err = s.blobs.outputs.Put(stream.Context(), m.GetDigest(), chunkstream.NewReader(m.GetData(), stream.Recv))
	} else {
		err = s.putAsBlob(m, stream)
	}
	if err != nil {
		return request.ToStatus(err)
	}
	return stream.SendAndClose(&volleyv1.PutOutputResponse{})
}

// putAsBlob stores the data of m and of the messages after it on a majority of the coordinators.
func (s *outputService) putAsBlob(m *volleyv1.PutOutputRequest, stream volleyv1.OutputService_PutOutputServer) error {
	has, err := s.blobs.store.Keep(m.GetDigest())
	if err == nil && !has {
		// The rest of the disk is for the journal.
		if err = s.engine.CheckSpace(); err == nil {
			err = receiveBlob(s.blobs, m.GetDigest(), nil, chunkstream.NewReader(m.GetData(), stream.Recv))
		}
	}
	if err == nil && s.blobs.peers != nil {
		err = s.blobs.peers.Replicate(stream.Context(), [][]byte{m.GetDigest()})
	}
	return err
}

// PutOutputs implements OutputService.
func (s *outputService) PutOutputs(ctx context.Context, req *volleyv1.PutOutputsRequest) (*volleyv1.PutOutputsResponse, error) {
	var outputs []outputContent
	for n, f := range req.GetFiles() {
		if len(f.GetDigest()) != sha256.Size {
			return nil, request.Invalid("files[%d].digest has %d bytes, not %d", n, len(f.GetDigest()), sha256.Size)
		}
		outputs = append(outputs, outputContent{f.GetDigest(), &io.LimitedReader{R: bytes.NewReader(f.GetData()), N: int64(len(f.GetData()))}})
	}
	if s.blobs.outputs == nil {
		_, err := storeOutputBatch(ctx, s.blobs, req.GetJob(), outputs)
		return &volleyv1.PutOutputsResponse{}, err
	}
	uploads, ctx := errgroup.WithContext(ctx)
	uploads.SetLimit(outputUploadsAtOnce)
	for _, output := range outputs {
		s.blobs.claims.ClaimForJob(req.GetJob(), output.digest)
		uploads.Go(func() error { return s.blobs.outputs.Put(ctx, output.digest, output) })
	}
	return &volleyv1.PutOutputsResponse{}, request.ToStatus(uploads.Wait())
}

// ReadOutput implements OutputService.
func (s *outputService) ReadOutput(req *volleyv1.ReadOutputRequest, stream grpc.ServerStreamingServer[volleyv1.ReadOutputResponse]) error {
	if req.GetOffset() < 0 {
		return request.Invalid("offset %d is negative", req.GetOffset())
	}
	ctx, job := stream.Context(), uint64(0)
	var spec *volleyv1.JobSpec
	if err := request.ViewWholeJobFor(ctx, s.engine, request.ReadJob, req.GetJobId(), func(_ *state.State, j *state.Job) {
		job = j.ID
		spec = j.Spec
	}); err != nil {
		return err
	}
	if err := s.checkIsOutput(ctx, job, spec, req.GetDigest()); err != nil {
		return err
	}
	err := s.blobs.sendBlob(ctx, req.GetDigest(), req.GetOffset(), func(data []byte) error { return stream.Send(&volleyv1.ReadOutputResponse{Data: data}) })
	if status.Code(err) == codes.NotFound {
		return status.Error(codes.NotFound, "its content is lost, was damaged, or is in a --store that the leading coordinator lacks: `volley run --fresh` makes it again")
	}
	return err
}

// checkIsOutput refuses the digest of any other blob: to know a digest is no right to the content. The outputs that
// the job has taken from other jobs count as its own, since they stay when those jobs are gone.
func (s *outputService) checkIsOutput(ctx context.Context, job uint64, spec *volleyv1.JobSpec, digest []byte) error {
	s.mu.Lock()
	known := s.digests[job]
	s.mu.Unlock()
	if known[string(digest)] {
		return nil
	}
	known = map[string]bool{}
	for _, f := range jobspec.JobInputFiles(spec) {
		known[string(f.GetDigest())] = true
	}
	if err := jobresults.AddFilesOfJob(ctx, s.engine, s.blobs, job, known); err != nil {
		return request.ToStatus(fmt.Errorf("list the outputs of job %d: %w", job, err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.digests == nil || len(s.digests) >= cachedOutputJobs {
		s.digests = map[uint64]map[string]bool{}
	}
	s.digests[job] = known
	if !known[string(digest)] {
		return status.Errorf(codes.NotFound, "%.32x is not an output of job %d", digest, job)
	}
	return nil
}

// newOutputObjectStore returns nil if there is no object store.
func newOutputObjectStore(c Config) *outputstore.Store {
	if c.OpenStore == nil {
		return nil
	}
	return outputstore.New(func(ctx context.Context) (objects objstore.Store, cluster string, err error) {
		if err = c.Engine.ViewLocal(ctx, func(st *state.State) { cluster = st.ClusterID() }); err != nil {
			return nil, "", err
		}
		if cluster == "" {
			return nil, "", errors.New("it has not read its journal yet")
		}
		objects, err = c.OpenStore(ctx)
		return objects, cluster, err
	})
}
