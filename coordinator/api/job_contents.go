// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sizeOfBlob stands for a size that only the store of blobs knows.
const sizeOfBlob = -1

// jobContents lists what takes space for some jobs.
type jobContents struct {
	// ranBy has the jobs under whose numbers their logs and checkpoints lie. The value: it may have checkpoints.
	ranBy map[uint64]bool
	// inputs and outputs have sizes in bytes by digest, after readFiles. No digest is in both.
	inputs, outputs map[string]int64

	specs       []*volleyv1.JobSpec
	withOutputs []uint64
	resultBlobs map[string]bool
}

func newJobContents() *jobContents {
	return &jobContents{ranBy: map[uint64]bool{}, inputs: map[string]int64{}, outputs: map[string]int64{}, resultBlobs: map[string]bool{}}
}

// addJobs is called in a view.
func (c *jobContents) addJobs(jobs []*state.Job) {
	for _, j := range jobs {
		for _, id := range append(state.JobsReusedBy(j), j.ID) {
			c.ranBy[id] = c.ranBy[id] || j.Spec.GetCheckpoint() != nil
		}
		c.specs = append(c.specs, j.Spec)
		j.StoredIn(c.resultBlobs)
		if jobresults.MayHaveFiles(j) {
			c.withOutputs = append(c.withOutputs, j.ID)
		}
	}
}

// readFiles is called after the views. It reads the results of the jobs that have outputs.
func (c *jobContents) readFiles(ctx context.Context, blobs *BlobService) error {
	for _, spec := range c.specs {
		for _, digest := range blobsOfJob(spec) {
			c.inputs[string(digest)] = sizeOfBlob
		}
		for _, f := range jobspec.JobInputFiles(spec) {
			c.inputs[string(f.GetDigest())] = f.GetSize()
		}
	}
	for digest := range c.resultBlobs {
		c.outputs[digest] = sizeOfBlob
	}
	for _, id := range c.withOutputs {
		err := jobresults.EachFileOfJob(ctx, blobs.engine, blobs, id, func(f *volleyv1.OutputFile) { c.outputs[string(f.GetDigest())] = f.GetSize() })
		if err != nil && !errors.Is(err, jobresults.ErrJobRemoved) {
			return err
		}
	}
	for digest := range c.outputs {
		delete(c.inputs, digest)
	}
	return nil
}

func (c *jobContents) digests() map[string]bool {
	all := map[string]bool{}
	for _, files := range []map[string]int64{c.inputs, c.outputs} {
		for digest := range files {
			all[digest] = true
		}
	}
	return all
}
