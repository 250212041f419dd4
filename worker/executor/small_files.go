// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/stage"
)

// maxStreamedBytes is the size of the largest blob that BlobService.GetBlobs sends.
const maxStreamedBytes = 1 << 20

// smallFiles puts those of some inputs into the store that travel together. It belongs to one goroutine.
type smallFiles struct {
	store  *stage.Store
	inputs []*volleyv1.Input
	// paths has the result of Store.Fetch for each input that has got its reference; empty: not yet.
	paths []string
	step  *preparationStep

	missing map[string][]int // positions of inputs, by digest
}

// takeStored takes the files that the store has, and returns the digests of the other small ones.
func (f *smallFiles) takeStored(ctx context.Context) (digests [][]byte) {
	f.missing = map[string][]int{}
	for i, in := range f.inputs {
		isSmall := in.GetSize() >= 0 && in.GetSize() <= maxStreamedBytes
		if f.paths[i] != "" || !isSmall || !stage.IsFile(in) {
			continue
		}
		if path, ok := f.store.FetchIfStored(ctx, in); ok {
			f.notePath(i, path)
			continue
		}
		key := string(in.GetDigest())
		if f.missing[key] == nil {
			digests = append(digests, in.GetDigest())
		}
		f.missing[key] = append(f.missing[key], i)
	}
	return digests
}

// add stores a blob for the inputs that miss it. If that fails, they stay without a path.
func (f *smallFiles) add(ctx context.Context, digest, content []byte) {
	source := func(_ context.Context, _ []byte, write func([]byte) error) error { return write(content) }
	for _, i := range f.missing[string(digest)] {
		if path, err := f.store.Fetch(ctx, f.inputs[i], source); err == nil {
			f.notePath(i, path)
		}
	}
	delete(f.missing, string(digest))
}

func (f *smallFiles) notePath(i int, path string) {
	f.paths[i] = path
	f.step.addBytes(f.inputs[i].GetSize())
}
