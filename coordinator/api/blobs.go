// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/forward"
	"github.com/volley-batch/volley/coordinator/internal/filesweep"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/data/blobstream"
	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/chunkstream"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/outputstore"
	"github.com/volley-batch/volley/internal/data/poolstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// BlobService stores and serves the files of jobs, and removes those that no
// job references.
type BlobService struct {
	volleyv1.UnimplementedBlobServiceServer

	engine   Engine
	store    *blob.Store
	peers    Peers // nil for a single coordinator
	guard    blobGuard
	receipts uploadReceipts
	// outputs is nil without an object store; outputs are blobs then.
	outputs *outputstore.Store
	lender  bundle.Lender
	claims  *filesweep.Claims
	sweeper *filesweep.Sweeper
	// poolStores may be nil.
	poolStores *poolstore.Set
	// hostCacheDir may be empty.
	hostCacheDir string
	// trustsChecksums is Config.ServesOneUser.
	trustsChecksums bool
}

// FindMissingBlobs implements BlobService.
func (s *BlobService) FindMissingBlobs(ctx context.Context, req *volleyv1.FindMissingBlobsRequest) (*volleyv1.FindMissingBlobsResponse, error) {
	if len(req.GetInputNodes()) > 0 {
		return findMissingNodes(ctx, s.engine, req.GetInputNodes())
	}
	out := &volleyv1.FindMissingBlobsResponse{}
	s.claimForCaller(ctx, req.GetDigests()...)
	if req.GetOfBundle() {
		importCachedBlobs(ctx, s, req.GetDigests())
		missing, err := findMissingBundleBlobs(ctx, s, req.GetDigests())
		return &volleyv1.FindMissingBlobsResponse{Digests: missing}, err
	}
	if n := slices.IndexFunc(req.GetDigests(), func(d []byte) bool { return len(d) != sha256.Size }); n >= 0 {
		_, err := s.store.Has(req.GetDigests()[n])
		return nil, request.ToStatus(fmt.Errorf("digests[%d]: %w", n, err))
	}
	// The caller is about to submit a job with these blobs, so protect them from collection.
	missing, err := s.store.KeepAll(req.GetDigests())
	if err != nil {
		return nil, request.ToStatus(err)
	}
	isMissing := setOfDigests(missing)
	stored := slices.DeleteFunc(slices.Clone(req.GetDigests()), func(d []byte) bool { return isMissing[string(d)] })
	hidden, err := s.guard.hiddenBlobs(ctx, s.engine, stored...)
	if err != nil {
		return nil, err
	}
	// In the order of the request, which must not tell hidden from missing.
	for _, d := range req.GetDigests() {
		if isMissing[string(d)] || hidden[string(d)] {
			out.Digests = append(out.Digests, d)
		}
	}
	return out, nil
}

func setOfDigests(digests [][]byte) map[string]bool {
	set := make(map[string]bool, len(digests))
	for _, d := range digests {
		set[string(d)] = true
	}
	return set
}

// claimForCaller keeps blobs for the caller's submit, unless the leader only copies them here.
func (s *BlobService) claimForCaller(ctx context.Context, digests ...[]byte) {
	if !forward.IsHere(ctx) {
		valid := slices.DeleteFunc(slices.Clone(digests), func(d []byte) bool { return len(d) != sha256.Size })
		s.claims.ClaimForUser(request.RightsOf(ctx).User, valid...)
	}
}

// spaceCheckBytes is how much of one blob is stored between two looks at the free space: a layer of an
// image may be larger than the disk.
const spaceCheckBytes = 16 << 20

// PutBlob implements BlobService.
func (s *BlobService) PutBlob(stream grpc.ClientStreamingServer[volleyv1.PutBlobRequest, volleyv1.PutBlobResponse]) error {
	m, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return request.Invalid("the stream ended before its first message, which has the digest")
	}
	if err != nil {
		return err
	}
	// Files of new jobs must not use the disk space reserved for running ones.
	if err := s.engine.CheckSpace(); err != nil {
		return request.ToStatus(fmt.Errorf("store an input file: %w", err))
	}
	digest := m.GetDigest()
	s.claimForCaller(stream.Context(), digest)
	existed, _ := s.store.Has(digest) // Create reports a bad digest
	if m.GetOfBundle() && s.outputs != nil {
		err = receiveIntoObjectStore(s, m, stream)
	} else {
		var checksum *uint32
		if s.trustsChecksums {
			checksum = m.Checksum
		}
		err = receiveBlob(s, digest, checksum, chunkstream.NewReader(m.GetData(), stream.Recv))
	}
	if err != nil {
		return err
	}
	who := request.RightsOf(stream.Context())
	s.guard.allowBlobs(who, digest)
	if err := s.receipts.write(stream.Context(), who, digest, existed); err != nil {
		return request.ToStatus(err)
	}
	return stream.SendAndClose(&volleyv1.PutBlobResponse{})
}

// maxBlobsPerPack is the most blobs in one PutBlobs.
const maxBlobsPerPack = 100_000

// PutBlobs implements BlobService.
func (s *BlobService) PutBlobs(stream grpc.ClientStreamingServer[volleyv1.PutBlobsRequest, volleyv1.PutBlobsResponse]) error {
	ctx := stream.Context()
	batch := s.store.NewBatch()
	defer batch.Abort()
	digests, err := s.receivePack(stream, batch)
	if err != nil {
		return request.ToStatus(err)
	}
	who := request.RightsOf(ctx)
	forPeers, err := s.receipts.addToBatch(batch, who, digests)
	if err == nil {
		err = batch.Commit()
	}
	if err != nil {
		return request.ToStatus(err)
	}
	s.guard.allowBlobs(who, digests...)
	s.receipts.replicate(ctx, forPeers...)
	return stream.SendAndClose(&volleyv1.PutBlobsResponse{})
}

// receivePack adds the blobs of a stream to a batch, and returns their digests.
func (s *BlobService) receivePack(stream volleyv1.BlobService_PutBlobsServer, batch *blob.Batch) (digests [][]byte, _ error) {
	space := &spaceChecker{engine: s.engine, unchecked: spaceCheckBytes} // so that it looks before the first blob
	content := chunkstream.NewReader(nil, func() (*volleyv1.PutBlobsRequest, error) {
		m, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if _, err := space.Write(m.GetData()); err != nil {
			return nil, fmt.Errorf("store an input file: %w", err)
		}
		return m, nil
	})
	err := blobstream.Read(content, func(digest []byte, size int64) error {
		if len(digests) == maxBlobsPerPack {
			return request.Invalid("the stream has more than %d blobs: send the others in another call", maxBlobsPerPack)
		}
		s.claimForCaller(stream.Context(), digest)
		digests = append(digests, digest)
		return batch.Add(digest, size, content)
	})
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, request.Invalid("the stream ended before the 32 zero bytes that follow its last blob")
	}
	if err != nil {
		return nil, err
	}
	if n, _ := content.Read(make([]byte, 1)); n > 0 {
		return nil, request.Invalid("the stream goes on after the 32 zero bytes that end it")
	}
	return digests, nil
}

// createBlob begins a blob that is verified by its checksum, or by its digest if that is nil.
func createBlob(store *blob.Store, digest []byte, checksum *uint32) (*blob.Writer, error) {
	if checksum != nil {
		return store.CreateWithChecksum(digest, *checksum)
	}
	return store.Create(digest)
}

// receiveBlob stores content as a blob. checksum is as for createBlob.
func receiveBlob(s *BlobService, digest []byte, checksum *uint32, content *chunkstream.Reader) error {
	w, err := createBlob(s.store, digest, checksum)
	if err != nil {
		return request.ToStatus(err)
	}
	receiveErr, writeErr := content.CopyTo(io.MultiWriter(w, &spaceChecker{engine: s.engine}))
	if err := cmp.Or(receiveErr, request.ToStatus(writeErr)); err != nil {
		w.Abort()
		return err
	}
	return request.ToStatus(w.Commit())
}

// StoreOutputs is PutOutput for a worker in this process, which has not hashed the contents. It returns their digests.
func (s *BlobService) StoreOutputs(ctx context.Context, job uint64, contents []*io.LimitedReader) ([][]byte, error) {
	outputs := make([]outputContent, len(contents))
	for i, content := range contents {
		outputs[i].LimitedReader = content
	}
	return storeOutputBatch(ctx, s, job, outputs)
}

// checkInputsStored rejects a job whose files, layers or data set were not uploaded,
// since its tasks could not start. It returns once they are replicated to a
// majority, as the job will be.
func (s *BlobService) checkInputsStored(ctx context.Context, spec *volleyv1.JobSpec) error {
	all := blobsOfJob(spec)
	if len(all) > 0 || spec.GetJobInputs() != nil {
		s.claims.ClaimForCall(ctx, all...)
	}
	digests, err := s.checkDataStored(ctx, spec)
	if err != nil {
		return err
	}
	if err := checkBundlesStored(ctx, s, spec.GetBundles()...); err != nil {
		return err
	}
	hidden, err := s.hiddenFromSubmit(ctx, all)
	if err != nil {
		return err
	}
	ofInputs := blobsOfInputs(spec)
	if err := s.checkAllStored(ctx, hidden, ofInputs, func(digest []byte) string { return nameInput(spec, digest) }); err != nil {
		return err
	}
	digests = append(ofInputs, digests...)
	for _, file := range sharding.FilesBesideInputs(spec) {
		if err := s.checkStored(ctx, hidden, file.GetDigest(), "environment: "+request.Clip(file.GetPath())); err != nil {
			return err
		}
		digests = append(digests, file.GetDigest())
	}
	for _, digest := range layerBlobs(spec.GetContainer().GetImage()) {
		if err := s.checkStored(ctx, hidden, digest, "image "+request.Clip(spec.GetContainer().GetImage().GetName())); err != nil {
			return err
		}
		digests = append(digests, digest)
	}
	if ofBundles := bundle.BlobsOf(bundle.OfJob(spec)...); s.outputs == nil {
		digests = append(digests, ofBundles...)
	} else if len(ofBundles) > 0 {
		s.claims.NoteSubmitted(request.RightsOf(ctx).User, ofBundles)
	}
	if len(digests) == 0 {
		return nil
	}
	if s.peers != nil {
		if err := s.peers.Replicate(ctx, digests); err != nil {
			return request.ToStatus(err)
		}
	}
	s.claims.NoteSubmitted(request.RightsOf(ctx).User, digests)
	return nil
}

// nameInput returns the field of the first input with a blob.
func nameInput(spec *volleyv1.JobSpec, digest []byte) string {
	n := slices.IndexFunc(spec.GetInputs(), func(in *volleyv1.Input) bool { return hasBlob(spec, in) && slices.Equal(in.GetDigest(), digest) })
	return fmt.Sprintf("inputs[%d] %s", n, request.Clip(spec.GetInputs()[n].GetPath()))
}

// checkDataStored rejects a map whose data set was not uploaded. It returns the
// digests of its blobs.
func (s *BlobService) checkDataStored(ctx context.Context, spec *volleyv1.JobSpec) ([][]byte, error) {
	digests := dataset.BlobsOfJob(spec)
	hidden, err := s.hiddenFromSubmit(ctx, digests)
	if err != nil {
		return nil, err
	}
	if err := s.checkAllStored(ctx, hidden, digests, func([]byte) string { return "map.data" }); err != nil {
		return nil, err
	}
	if b := points.DataOf(spec).GetBundle(); b != nil {
		return digests, checkBundlesStored(ctx, s, b)
	}
	return digests, nil
}

// hiddenFromSubmit is blobGuard.hiddenBlobs for the blobs of a job, which the caller may have uploaded to an earlier
// leader. It gives up at the first that is hidden, since that one refuses the job.
func (s *BlobService) hiddenFromSubmit(ctx context.Context, digests [][]byte) (map[string]bool, error) {
	if len(digests) == 0 {
		return nil, nil //nolint:nilnil // none is hidden
	}
	hidden, err := s.guard.hiddenBlobs(ctx, s.engine, digests...)
	who := request.RightsOf(ctx)
	for _, d := range digests {
		if !hidden[string(d)] {
			continue
		}
		if !s.receipts.exists(ctx, who, d) {
			break
		}
		s.guard.allowBlobs(who, d)
		delete(hidden, string(d))
	}
	return hidden, err
}

// packFetcher is Peers that can fetch many small blobs with one sync, and returns how many it got.
type packFetcher interface {
	FetchPacks(ctx context.Context, digests [][]byte) int
}

// checkAllStored is checkStored for many blobs. It looks at single ones only if they are missing or hidden.
func (s *BlobService) checkAllStored(ctx context.Context, hidden map[string]bool, digests [][]byte, nameField func(digest []byte) string) error {
	missing, err := s.store.KeepAll(digests)
	if err != nil {
		missing = digests // the error comes again, with its field
	} else if peers, ok := s.peers.(packFetcher); ok && len(missing) > 1 {
		peers.FetchPacks(ctx, slices.DeleteFunc(slices.Clone(missing), func(d []byte) bool { return hidden[string(d)] }))
		if left, err := s.store.KeepAll(missing); err == nil {
			missing = left
		}
	}
	isMissing := setOfDigests(missing)
	for _, digest := range digests {
		if !isMissing[string(digest)] && !hidden[string(digest)] {
			continue
		}
		if err := s.checkStored(ctx, hidden, digest, nameField(digest)); err != nil {
			return err
		}
	}
	return nil
}

// checkStored makes sure that this coordinator has a blob, and protects it from
// collection. Those in hidden count as missing. field names it in the error.
func (s *BlobService) checkStored(ctx context.Context, hidden map[string]bool, digest []byte, field string) error {
	has, err := s.store.Keep(digest)
	// Not for a hidden one: a peer that is down would make the error tell it from a missing one.
	if err == nil && !has && s.peers != nil && !hidden[string(digest)] {
		err = s.peers.Fetch(ctx, digest)
		if has = err == nil; errors.Is(err, blob.ErrNotFound) {
			err = nil
		}
	}
	if err != nil {
		return request.ToStatus(fmt.Errorf("%s: %w", field, err))
	}
	if !has || hidden[string(digest)] {
		return refusal.WithReason(status.Errorf(codes.FailedPrecondition, "%s: its content %x was not stored: call PutBlob first", field, digest), refusal.BlobNotStored)
	}
	return nil
}

// GetBlob implements BlobService.
func (s *BlobService) GetBlob(req *volleyv1.GetBlobRequest, stream grpc.ServerStreamingServer[volleyv1.GetBlobResponse]) error {
	// Before the store is asked, so that the error is the same whether it has the blob or not.
	hidden, err := s.guard.hiddenBlobs(stream.Context(), s.engine, req.GetDigest())
	if err != nil {
		return err
	}
	if len(hidden) > 0 {
		return request.ToStatus(fmt.Errorf("%w: %.32x is not a file of a job that you may read", blob.ErrNotFound, req.GetDigest()))
	}
	if req.GetOffset() < 0 {
		return status.Errorf(codes.InvalidArgument, "offset: %d is negative", req.GetOffset())
	}
	return s.sendBlob(stream.Context(), req.GetDigest(), req.GetOffset(), func(data []byte) error {
		return stream.Send(&volleyv1.GetBlobResponse{Data: data, Offset: req.GetOffset()})
	})
}

// GetBlobs implements BlobService.
func (s *BlobService) GetBlobs(req *volleyv1.GetBlobsRequest, stream grpc.ServerStreamingServer[volleyv1.GetBlobsResponse]) error {
	return sendSmallBlobs(s, req.GetDigests(), stream)
}

// sendBlob calls send with the parts of a blob or an output, from an offset on.
func (s *BlobService) sendBlob(ctx context.Context, digest []byte, offset int64, send func([]byte) error) error {
	var storeErr error
	// Not to another coordinator, which would keep it on its disk.
	if s.outputs != nil && !forward.IsHere(ctx) {
		found, err := s.sendFromObjectStore(ctx, digest, offset, send)
		if found {
			return err
		}
		storeErr = err
	}
	section, err := openOrFetch(ctx, s, digest, s.store.OpenSection)
	if errors.Is(err, blob.ErrNotFound) {
		if found, err := sendLentBlob(&s.lender, digest, offset, send); found {
			return err
		}
		found, err := s.poolStores.ReadOutput(ctx, digest, offset, chunkstream.Writer{Send: send})
		if found {
			return err
		}
		storeErr = cmp.Or(storeErr, err)
	}
	if err != nil {
		return request.ToStatus(cmp.Or(storeErr, err))
	}
	defer section.Close() //nolint:errcheck // only read
	readErr, sendErr := chunkstream.Writer{Size: 64 << 10, Send: send}.CopyFrom(io.NewSectionReader(section.Reader(), offset, max(section.Size-offset, 0)))
	if readErr != nil {
		return status.Errorf(codes.Internal, "read blob: %v", readErr)
	}
	return sendErr
}

// ReadBundleBlob returns a chunk or the index of a bundle, wherever it is kept.
func (s *BlobService) ReadBundleBlob(ctx context.Context, digest []byte) (content []byte, err error) {
	err = s.sendBlob(ctx, digest, 0, func(part []byte) error {
		if len(content)+len(part) > bundle.MaxBlobBytes {
			return request.Invalid("blob %x is too large for a bundle", digest)
		}
		content = append(content, part...)
		return nil
	})
	return content, err
}

// sendFromObjectStore sends an output that this coordinator does not have as a blob.
func (s *BlobService) sendFromObjectStore(ctx context.Context, digest []byte, offset int64, send func([]byte) error) (found bool, _ error) {
	if has, err := s.store.Has(digest); has || err != nil {
		return false, err
	}
	return s.outputs.Read(ctx, digest, offset, chunkstream.Writer{Send: send})
}

// OutputBlobs returns the digests of the outputs that belong on the disks of coordinators: those that are not known
// to be in the object store. It reads the results of all jobs that have outputs.
func (s *BlobService) OutputBlobs(ctx context.Context) (map[string]bool, error) {
	digests := map[string]bool{}
	_, err := jobresults.AddOutputFiles(ctx, s.engine, s, digests)
	if err == nil && s.outputs != nil && len(digests) > 0 {
		_ = s.outputs.DropStored(ctx, digests) // backups go on without it: a blob that nobody has is skipped
	}
	return digests, err
}

// Collect removes the blobs and outputs that no job references and that nobody has stored
// or asked for since the given time, and returns their number. The time
// protects the blobs of jobs that are about to be submitted.
func (s *BlobService) Collect(ctx context.Context, since time.Time) (int, error) {
	s.guard.forgetUsedBefore(since)
	all, err := s.store.All()
	if err != nil || len(all) == 0 && s.outputs == nil {
		return 0, err
	}
	named, err := s.findReferenced(ctx, true)
	if err != nil {
		return 0, err
	}
	unreportedSince, err := jobresults.AddOutputFiles(ctx, s.engine, s, named)
	if err != nil {
		return 0, err
	}
	if !unreportedSince.IsZero() && unreportedSince.Before(since) {
		since = unreportedSince
	}
	removed, err := s.store.RemoveAllBefore(slices.DeleteFunc(all, func(d []byte) bool { return named[string(d)] }), since)
	if err != nil {
		return removed, err
	}
	// The object store is left to the leader: only there does a view succeed.
	if s.outputs == nil || s.engine.View(ctx, func(*state.State) {}) != nil {
		return removed, nil //nolint:nilerr // see above
	}
	uploads, err := s.outputs.Collect(ctx, named, since)
	return removed + uploads, err
}

// SweepDeleted removes the files of deleted jobs and schedules now, however new they are.
func (s *BlobService) SweepDeleted(ctx context.Context) error {
	_, err := s.sweeper.Sweep(ctx)
	return err
}

// referencedWithOutputs is Referenced with the outputs of all jobs.
func (s *BlobService) referencedWithOutputs(ctx context.Context) (map[string]bool, error) {
	named, err := s.findReferenced(ctx, true)
	if err == nil {
		_, err = jobresults.AddOutputFiles(ctx, s.engine, s, named)
	}
	return named, err
}

// jobsPerView is how many jobs one view reads.
const jobsPerView = 256

// Referenced returns the digests that the jobs, schedules, active definitions and loaded images in this
// coordinator's state reference. The blobs of a job that is submitted meanwhile are safe, because
// the submit has just marked them as used. Outputs are left to jobresults.AddOutputFiles, and bundles
// count only without an object store.
func (s *BlobService) Referenced(ctx context.Context) (map[string]bool, error) {
	return s.findReferenced(ctx, s.outputs == nil)
}

func (s *BlobService) findReferenced(ctx context.Context, withBundles bool) (map[string]bool, error) {
	var bundles []*volleyv1.Bundle
	var ids []uint64
	var loaded []*volleyv1.Image
	var definitions []*volleyv1.Definition
	var schedules []*volleyv1.ScheduleStatus
	if err := s.engine.ViewLocal(ctx, func(st *state.State) {
		ids, loaded, definitions = st.JobIDs(), st.LoadedImages(), st.Definitions().WithFiles()
		schedules = st.Schedules().All()
	}); err != nil {
		return nil, err
	}
	named := map[string]bool{}
	for _, stored := range schedules {
		bundles = append(bundles, bundle.OfJob(stored.GetSchedule().GetSpec())...)
		for _, digest := range blobsOutsideBundles(stored.GetSchedule().GetSpec()) {
			named[string(digest)] = true
		}
	}
	for _, d := range definitions {
		bundles = append(bundles, bundle.OfJob(d.GetSpec())...)
		for _, digest := range blobsOutsideBundles(d.GetSpec()) {
			named[string(digest)] = true
		}
	}
	for _, img := range loaded {
		for _, digest := range layerBlobs(img) {
			named[string(digest)] = true
		}
	}
	shared := sharedInputs{lengths: map[**volleyv1.Input]int{}}
	for part := range slices.Chunk(ids, jobsPerView) {
		if err := s.engine.ViewLocal(ctx, func(st *state.State) {
			for _, id := range part {
				if j := st.Job(id); j != nil {
					shared.addDigests(named, j.Spec.GetInputs())
					others := layerBlobs(j.Spec.GetContainer().GetImage())
					if j.Spec.GetFlow() != nil || j.Spec.GetEnvironment() != nil || j.Spec.GetSourceRecord() != nil {
						others = blobsOutsideBundles(j.Spec)
					}
					for _, digest := range others {
						named[string(digest)] = true
					}
					jobresults.AddResultBlobs(named, j)
					bundles = append(bundles, bundle.OfJob(j.Spec)...)
				}
			}
		}); err != nil {
			return nil, err
		}
	}
	if withBundles {
		for _, b := range slices.Compact(bundles) { // successive jobs share theirs
			for _, digest := range bundle.BlobsOf(b) {
				named[string(digest)] = true
			}
		}
	}
	return named, nil
}

// sharedInputs remembers the inputs that were seen, since jobs share whole lists and successive ones single inputs.
type sharedInputs struct {
	// lengths has the length of each list by the address of its first element.
	lengths map[**volleyv1.Input]int
	last    []*volleyv1.Input
}

// addDigests adds the digests of the inputs to named, and may skip those that it has added before.
func (s *sharedInputs) addDigests(named map[string]bool, inputs []*volleyv1.Input) {
	if len(inputs) == 0 || s.lengths[&inputs[0]] >= len(inputs) {
		return
	}
	s.lengths[&inputs[0]] = len(inputs)
	for n, in := range inputs {
		isShared := n < len(s.last) && in == s.last[n]
		if !isShared && !named[string(in.GetDigest())] {
			named[string(in.GetDigest())] = true
		}
	}
	s.last = inputs
}

// Open opens a blob, fetching it from another coordinator if necessary.
func (s *BlobService) Open(ctx context.Context, digest []byte) (*os.File, error) {
	return openOrFetch(ctx, s, digest, s.store.Open)
}

func openOrFetch[T any](ctx context.Context, s *BlobService, digest []byte, open func(digest []byte) (T, error)) (T, error) {
	f, err := open(digest)
	if errors.Is(err, blob.ErrNotFound) && s.peers != nil {
		if ferr := s.peers.Fetch(ctx, digest); ferr == nil {
			return open(digest)
		} else if !errors.Is(ferr, blob.ErrNotFound) {
			err = ferr
		}
	}
	return f, err
}
