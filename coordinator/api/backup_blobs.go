// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/image"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addBlobsOfPendingWork adds the digests of the files and images of schedules, active definitions and unfinished
// jobs. After a restore these run without a client that could upload them again.
func addBlobsOfPendingWork(ctx context.Context, eng Engine, digests map[string]bool) error {
	var specs []*volleyv1.JobSpec
	var loaded []*volleyv1.Image
	if err := eng.ViewLocal(ctx, func(st *state.State) { specs, loaded = specsOfPendingWork(st), st.LoadedImages() }); err != nil {
		return err
	}
	for _, spec := range specs {
		blobs := blobsOfJob(spec)
		if img := spec.GetContainer().GetImage(); img != nil && len(img.GetVariants()) == 0 { // a definition of AWS has only its name
			blobs = append(blobs, layerBlobs(image.FindLoaded(loaded, img.GetName()))...)
		}
		for _, digest := range blobs {
			digests[string(digest)] = true
		}
	}
	return nil
}

func specsOfPendingWork(st *state.State) (specs []*volleyv1.JobSpec) {
	for _, s := range st.Schedules().All() {
		specs = append(specs, s.GetSchedule().GetSpec())
	}
	for d := range st.Definitions().Ascending(new(true), "", 0) {
		specs = append(specs, d.GetSpec())
	}
	for id := range st.JobIndex().All().All() {
		if j := st.Job(id); !j.Terminal() {
			specs = append(specs, j.Spec)
		}
	}
	return specs
}
