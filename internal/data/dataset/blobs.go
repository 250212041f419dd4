// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Blobs gives access to blobs by their SHA-256.
type Blobs interface {
	// Open returns the content of a blob. The caller closes the file.
	Open(ctx context.Context, digest []byte) (*os.File, error)
}

// CopyToTemporaryFile is for a Blobs whose content is in no file. The file has no name, and is at its start.
func CopyToTemporaryFile(write func(io.Writer) error) (*os.File, error) {
	f, err := createUnlinked()
	if err != nil {
		return nil, err
	}
	if err := write(io.NewOffsetWriter(f, 0)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// BlobsOf returns the digests of the blobs that a data set names, each once: those that workers read
// (index, layout, files of cells, copies), and all but those of earlier rows, which count only until the job is run again.
// d may be nil.
func BlobsOf(d *volleyv1.DataSet) (forWorkers, all [][]byte) {
	if d == nil {
		return nil, nil
	}
	seen := map[string]bool{"": true}
	add := func(digests ...[]byte) {
		for _, digest := range digests {
			if !seen[string(digest)] {
				seen[string(digest)] = true
				all = append(all, digest)
			}
		}
	}
	add(d.GetIndex(), d.GetLayout(), d.GetCellFiles(), d.GetUnits().GetList())
	add(d.GetCopies()...)
	n := len(all)
	add(d.GetUnits().GetBlobs()...)
	for _, p := range slices.Concat(d.GetIdentities(), d.GetStatIdentities(), d.GetKeys()) {
		add(p.GetDigest())
	}
	return all[:n:n], all
}

// BlobsOfJob returns the second list of BlobsOf for a job, and the runs of its table while it has those.
func BlobsOfJob(spec *volleyv1.JobSpec) [][]byte {
	_, digests := BlobsOf(spec.GetSpace().GetMap().GetData())
	return append(digests, spec.GetResults().GetHistory().GetRuns()...)
}

// openBlob returns the content of a blob, and a function that closes it.
func openBlob(ctx context.Context, blobs Blobs, digest []byte) (*io.SectionReader, func() error, error) {
	if b, ok := blobs.(*Built); ok { // spares a copy
		content, err := b.content(digest)
		return content, func() error { return nil }, err
	}
	f, err := blobs.Open(ctx, digest)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return io.NewSectionReader(f, 0, info.Size()), f.Close, nil
}

// maxBlobInMemory bounds an index, a layout and a piece, in bytes.
const maxBlobInMemory = 1 << 30

// readBlob returns the content of a blob. what names it in errors.
func readBlob(ctx context.Context, blobs Blobs, digest []byte, what string) ([]byte, error) {
	content, closeBlob, err := openBlob(ctx, blobs, digest)
	if err != nil {
		return nil, fmt.Errorf("open the %s of the data set: %w", what, err)
	}
	defer func() { _ = closeBlob() }() // opened for reading
	if content.Size() > maxBlobInMemory {
		return nil, fmt.Errorf("the %s of the data set has %d bytes; at most %d", what, content.Size(), maxBlobInMemory)
	}
	b := make([]byte, content.Size())
	if _, err := io.ReadFull(content, b); err != nil {
		return nil, fmt.Errorf("read the %s of the data set: %w", what, err)
	}
	return b, nil
}
