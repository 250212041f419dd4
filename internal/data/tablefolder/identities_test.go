// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"io"
	"io/fs"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPiecesAreReadSideBySide(t *testing.T) {
	t.Parallel()
	const (
		pieces  = 10 * filesAtOnce
		latency = 30 * time.Millisecond
	)
	synctest.Test(t, func(t *testing.T) {
		l := newForgetfulLab(t, t.TempDir())
		specOf := func(first, count uint64) *volleyv1.JobSpec {
			data := new(volleyv1.DataSet)
			for key := first; key < first+count; key++ {
				data.Identities = append(data.Identities, l.storePiece([]uint64{key, key + pieces}, func(key uint64) uint64 { return key })...)
			}
			data.Records = countRecords(data.Identities)
			return &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Data: data}}}}
		}
		var reads atomic.Int64
		o := &Options{To: l.to, RunCache: new(RunCache), ReadBlob: func(_ context.Context, digest []byte, w io.Writer) error {
			reads.Add(1)
			time.Sleep(latency)
			if l.blobs[string(digest)] == nil {
				return fs.ErrNotExist
			}
			_, err := w.Write(l.blobs[string(digest)])
			return err
		}}
		large := &run{spec: specOf(0, pieces)}
		wantCommon := func(want uint64, maxReads int64) {
			t.Helper()
			reads.Store(0)
			start := time.Now()
			numbers, err := matchRecords(t.Context(), o, large, dataOf(o.Spec))
			l.must(err)
			found, err := (&keySet{options: o, spec: o.Spec}).findRecords(t.Context(), large)
			l.must(err)
			rounds := time.Since(start) / latency
			if numbers.Len() != want || found.Len() != want {
				t.Errorf("%d and %d records are in common, want %d", numbers.Len(), found.Len(), want)
			}
			if reads.Load() > maxReads || rounds > 4*pieces/filesAtOnce {
				t.Errorf("%d reads took %d rounds", reads.Load(), rounds)
			}
		}
		o.Spec = specOf(2*pieces-1, 1)
		wantCommon(1, 3*pieces+3)

		delete(l.blobs, string(dataOf(large.spec).GetIdentities()[1].GetDigest()))
		o.Spec = specOf(0, 0)
		dataOf(o.Spec).Identities = dataOf(large.spec).GetIdentities()[1:]
		dataOf(o.Spec).Records = 2 * (pieces - 1)
		if _, err := (&keySet{options: o, spec: o.Spec}).findRecords(t.Context(), large); !isLost(err) {
			t.Errorf("with a lost piece: %v", err)
		}
	})
}
