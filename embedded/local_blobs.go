// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"context"
	"io"

	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/worker"
)

// localBlobs is worker.Config.LocalBlobs for the coordinator of this process.
type localBlobs struct{ srv *coordinator.Server }

func (b localBlobs) Size(digest []byte) (int64, error) { return b.srv.BlobStore().Size(digest) }

func (b localBlobs) Read(digest []byte, read func(worker.BlobSection) error) error {
	section, err := b.srv.BlobStore().OpenSection(digest)
	if err != nil {
		return err
	}
	defer section.Close() //nolint:errcheck // only read
	return read(worker.BlobSection{File: section.File, Offset: section.Offset, Size: section.Size})
}

func (b localBlobs) ReadPacked(digests [][]byte, each func(i int, content []byte) error) error {
	return b.srv.BlobStore().ReadPacked(digests, each)
}

func (b localBlobs) StoreOutputs(ctx context.Context, job uint64, contents []*io.LimitedReader) ([][]byte, error) {
	return b.srv.StoreOutputs(ctx, job, contents)
}
