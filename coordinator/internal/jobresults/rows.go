// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// SendRows sends rows in messages of bounded size, since the rendered records
// of a map may be long.
func SendRows(stream grpc.ServerStreamingServer[volleyv1.ListResultsResponse], tasks []*volleyv1.Child, ranked uint64) error {
	dropRepeatedTypes(tasks)
	for len(tasks) > 0 {
		n, size := 0, 0
		for n < len(tasks) && size < MaxPageBytes {
			size += proto.Size(tasks[n])
			n++
		}
		if err := stream.Send(&volleyv1.ListResultsResponse{Rows: tasks[:n], Ranked: ranked}); err != nil {
			return err
		}
		ranked = 0
		tasks = tasks[n:]
	}
	return nil
}

// dropRepeatedTypes leaves Child.param_types in the first row, and where it changes.
func dropRepeatedTypes(tasks []*volleyv1.Child) {
	for n := len(tasks) - 1; n > 0; n-- {
		if tasks[n].ParamTypes != nil && tasks[n].GetParamTypes() == tasks[n-1].GetParamTypes() {
			tasks[n].ParamTypes = nil
		}
	}
}

const (
	// RowBatch is how many rows one view reads and one message carries, so that a
	// million rows do not block the engine.
	RowBatch = 1000
	// RowBytes bounds the outputs that one view copies: 1000 of the largest would
	// exceed the message size.
	RowBytes = 1 << 20
	// MaxPageBytes ends a page of tasks early.
	MaxPageBytes = 8 << 20
)

// ReadRenumbering reads the numbers that the records of e have in a data set of
// the given size.
func ReadRenumbering(ctx context.Context, blobs dataset.Blobs, e *volleyv1.EarlierRows, records uint64) (*sharding.Renumbering, error) {
	f, err := blobs.Open(ctx, e.GetRenumbering())
	if err != nil {
		return nil, fmt.Errorf("rows of job %d: %w", e.GetJob(), err)
	}
	defer f.Close()
	return sharding.ReadRenumbering(f, records)
}

// EachEarlierRow calls f with the entries of e that count, under their new
// numbers. An entry is valid during the call.
func EachEarlierRow(ctx context.Context, blobs dataset.Blobs, e *volleyv1.EarlierRows, numbers *sharding.Renumbering, f func(rows.Entry) error) error {
	chunks := make([]state.RowChunk, len(e.GetBlobs()))
	for n, digest := range e.GetBlobs() {
		chunks[n].Digest = string(digest)
	}
	if err := EachRow(ctx, blobs, chunks, func(entry rows.Entry) error {
		var counts bool
		if entry.Record, counts = numbers.At(entry.Record); !counts {
			return nil
		}
		return f(entry)
	}); err != nil {
		return fmt.Errorf("rows of job %d: %w", e.GetJob(), err)
	}
	return nil
}

// EachReusedRow is EachEarlierRow for all that a job with so many records has from earlier ones.
func EachReusedRow(ctx context.Context, blobs dataset.Blobs, earlier []*volleyv1.EarlierRows, records uint64, f func(rows.Entry) error) error {
	for _, e := range earlier {
		numbers, err := ReadRenumbering(ctx, blobs, e, records)
		if err != nil {
			return err
		}
		if err := EachEarlierRow(ctx, blobs, e, numbers, f); err != nil {
			return err
		}
	}
	return nil
}

// EachRow calls f with all entries of the chunks. An entry is valid during the
// call.
func EachRow(ctx context.Context, blobs dataset.Blobs, chunks []state.RowChunk, f func(rows.Entry) error) error {
	read := func(from io.Reader) error {
		for entry, err := range rows.Read(from) {
			if err == nil {
				err = f(entry)
			}
			if err != nil {
				return err
			}
		}
		return ctx.Err()
	}
	for _, c := range chunks {
		if c.Digest == "" {
			if err := read(bytes.NewReader(c.Held)); err != nil {
				return err
			}
			continue
		}
		file, err := blobs.Open(ctx, []byte(c.Digest))
		if err != nil {
			return err
		}
		if err := errors.Join(read(file), file.Close()); err != nil {
			return err
		}
	}
	return nil
}
