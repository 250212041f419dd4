// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/data/blobstream"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPutBlobsStoresAllOrNone(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	var stream bytes.Buffer
	var digests [][]byte
	for _, content := range [][]byte{[]byte("first"), nil, make([]byte, blobstream.MaxPackedBytes+1), []byte("last")} {
		digest := sha256.Sum256(content)
		digests = append(digests, digest[:])
		_ = blobstream.WriteHeader(&stream, digest[:], int64(len(content)))
		stream.Write(content)
	}
	_ = blobstream.WriteEnd(&stream)
	whole := stream.Bytes()
	put := func(data []byte) error {
		s, err := c.files.PutBlobs(c.Ctx)
		if err != nil {
			return err
		}
		for part := range slices.Chunk(data, 30_001) {
			_ = s.Send(&volleyv1.PutBlobsRequest{Data: part}) // CloseAndRecv has the error
		}
		_, err = s.CloseAndRecv()
		return err
	}
	wantMissing := func(want int) {
		t.Helper()
		r, err := c.files.FindMissingBlobs(c.Ctx, &volleyv1.FindMissingBlobsRequest{Digests: digests})
		if err != nil || len(r.GetDigests()) != want {
			t.Errorf("%d are missing, want %d: %v", len(r.GetDigests()), want, err)
		}
	}
	wantStatus(t, put(nil), codes.InvalidArgument, "ended before")
	wantStatus(t, put(whole[:len(whole)/2]), codes.InvalidArgument, "ended before")
	wantStatus(t, put(whole[:len(whole)-sha256.Size]), codes.InvalidArgument, "ended before")
	wantStatus(t, put(slices.Concat(whole, whole)), codes.InvalidArgument, "goes on")
	wantStatus(t, put(bytes.Replace(whole, []byte("last"), []byte("lost"), 1)), codes.InvalidArgument, "does not match")
	wantStatus(t, put(bytes.Repeat([]byte{0xff}, blobstream.HeaderBytes)), codes.InvalidArgument, "")
	wantMissing(len(digests))
	if err := put(whole); err != nil {
		t.Fatal(err)
	}
	wantMissing(0)
}
