// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
)

// errEnough ends a read that has filled its range.
var errEnough = errors.New("the range is complete")

// readExcerpt answers a query for the output of an attempt. With a node it reads what that has left in the store.
func readExcerpt(ctx context.Context, source *Source, node string, ref output.Ref, q *volleyv1.LogQuery) (*volleyv1.LogExcerpt, error) {
	if q.GetStream() == volleyv1.LogStream_LOG_STREAM_UNSPECIFIED {
		return readSizes(ctx, source, node, ref, q.GetBeforeMs())
	}
	stream, err := streamOf(q.GetStream())
	if err != nil {
		return nil, err
	}
	x := &volleyv1.LogExcerpt{}
	collect := writerFunc(func(b []byte) error {
		x.Data = append(x.Data, b[:min(int64(len(b)), q.GetLength()-int64(len(x.Data)))]...)
		if int64(len(x.Data)) == q.GetLength() {
			return errEnough
		}
		return nil
	})
	if node != "" {
		err = source.Archiver.read(ctx, node, ref, stream, q.GetOffset(), collect)
	} else {
		_, err = source.Store.Read(ref, stream, q.GetOffset(), collect)
	}
	if err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	if node != "" {
		return x, nil
	}
	notes, err := source.Times.Notes(ref, stream, q.GetOffset(), q.GetOffset()+int64(len(x.Data)))
	for _, n := range notes {
		x.Times = append(x.Times, &volleyv1.LogTime{Size: n.Size, AtMs: n.AtMS})
	}
	return x, err
}

func readSizes(ctx context.Context, source *Source, node string, ref output.Ref, beforeMS []int64) (*volleyv1.LogExcerpt, error) {
	sizes := output.Sizes{Before: make([][2]int64, len(beforeMS))}
	var err error
	if node != "" {
		sizes.All, err = source.Archiver.sizes(ctx, node, ref)
	} else {
		sizes, err = source.Times.Sizes(ref, beforeMS)
	}
	if err != nil {
		return nil, err
	}
	x := &volleyv1.LogExcerpt{Size: logSizes(sizes.All), Timed: logSizes(sizes.Timed), LastMs: sizes.LastMS}
	for _, before := range sizes.Before {
		x.Before = append(x.Before, logSizes(before))
	}
	return x, nil
}

func logSizes(n [2]int64) *volleyv1.LogSizes {
	return &volleyv1.LogSizes{Stdout: n[output.Stdout], Stderr: n[output.Stderr]}
}
