// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// blobGuard decides which blobs exist for a user: those that the user has uploaded, and those of
// loaded images, of active definitions and of jobs that the user may read. Knowing a digest is not
// enough, since the checksum of a file may be public when the file is not. It is safe for
// concurrent use.
type blobGuard struct {
	mu sync.Mutex
	// allowed has the time of the last use. It is not durable: uploadReceipts has the
	// uploads that a new leader must know of.
	allowed map[userBlob]time.Time
}

type userBlob struct{ user, digest string }

// allowBlobs notes that the caller has the content of the blobs.
func (g *blobGuard) allowBlobs(who request.Caller, digests ...[]byte) {
	if who.MayReadAllBlobs() {
		return
	}
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.allowed == nil {
		g.allowed = map[userBlob]time.Time{}
	}
	for _, d := range digests {
		g.allowed[userBlob{who.User, string(d)}] = now
	}
}

// hiddenBlobs returns those of the digests that do not exist for the caller. It reads the jobs, newest
// first, only for digests that the caller has not used lately.
func (g *blobGuard) hiddenBlobs(ctx context.Context, eng Engine, digests ...[]byte) (map[string]bool, error) {
	who, hidden := request.RightsOf(ctx), map[string]bool{}
	if who.MayReadAllBlobs() {
		return hidden, nil
	}
	g.mu.Lock()
	for _, d := range digests {
		if _, ok := g.allowed[userBlob{who.User, string(d)}]; !ok {
			hidden[string(d)] = true
		}
	}
	g.mu.Unlock()
	if len(hidden) > 0 {
		if err := dropReadableBlobs(ctx, eng, who, hidden); err != nil {
			return nil, request.ToStatus(err)
		}
	}
	g.allowBlobs(who, slices.DeleteFunc(slices.Clone(digests), func(d []byte) bool { return hidden[string(d)] })...)
	return hidden, nil
}

// forgetUsedBefore forgets what was last used before the given time.
func (g *blobGuard) forgetUsedBefore(before time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.allowed, func(_ userBlob, used time.Time) bool { return used.Before(before) })
}

// dropReadableBlobs removes the digests of loaded images, of active definitions, and of jobs that who may read.
func dropReadableBlobs(ctx context.Context, eng Engine, who request.Caller, digests map[string]bool) error {
	drop := func(list [][]byte) {
		for _, d := range list {
			delete(digests, string(d))
		}
	}
	var ids []uint64
	var loaded []*volleyv1.Image
	var definitions []*volleyv1.Definition
	if err := eng.View(ctx, func(st *state.State) {
		ids, loaded, definitions = st.JobIDs(), st.LoadedImages(), st.Definitions().WithFiles()
	}); err != nil {
		return err
	}
	for _, d := range definitions {
		drop(blobsOfJob(d.GetSpec()))
	}
	for _, img := range loaded {
		drop(layerBlobs(img))
	}
	for len(ids) > 0 && len(digests) > 0 {
		first := max(len(ids)-jobsPerView, 0)
		var specs []*volleyv1.JobSpec
		var gained [][]*volleyv1.Unit
		if err := eng.View(ctx, func(st *state.State) {
			for _, id := range ids[first:] {
				if j := st.Job(id); j != nil && who.AccessTo(st, j) >= request.ReadJob {
					specs = append(specs, j.Spec)
					gained = append(gained, state.GainedUnits(j))
				}
			}
		}); err != nil {
			return err
		}
		for _, spec := range specs {
			drop(blobsOfJob(spec))
		}
		for _, u := range slices.Concat(gained...) {
			drop(dataset.BlobsOfUnit(u))
		}
		ids = ids[:first]
	}
	return nil
}

// blobsOfJob returns the digests that a submit checks. A spec may have others, which prove nothing.
func blobsOfJob(spec *volleyv1.JobSpec) [][]byte {
	return append(blobsOutsideBundles(spec), bundle.BlobsOf(bundle.OfJob(spec)...)...)
}

func blobsOutsideBundles(spec *volleyv1.JobSpec) [][]byte {
	digests := dataset.BlobsOfJob(spec)
	digests = append(digests, blobsOfInputs(spec)...)
	for _, file := range sharding.FilesBesideInputs(spec) {
		digests = append(digests, file.GetDigest())
	}
	for _, step := range spec.GetFlow().GetSteps() {
		digests = append(digests, blobsOutsideBundles(step.GetSpec())...)
	}
	return append(digests, layerBlobs(spec.GetContainer().GetImage())...)
}

// hasBlob is false for inputs that are used in place, or have no content.
func hasBlob(spec *volleyv1.JobSpec, in *volleyv1.Input) bool {
	return spec.GetWorkdir() == "" && in.GetExternal() == "" && in.GetLink() == "" && !in.GetDirectory()
}

// layerBlobs returns the digests of the layers that the coordinator keeps for a valid image: none for nil, or
// for an image that workers pull from a registry.
func layerBlobs(img *volleyv1.Image) (digests [][]byte) {
	if img.GetRepository() != "" {
		return nil
	}
	for _, v := range img.GetVariants() {
		for _, layer := range v.GetLayers() {
			if digest, err := imagespec.ParseDigest(layer.GetDigest()); err == nil {
				digests = append(digests, digest)
			}
		}
	}
	return digests
}
