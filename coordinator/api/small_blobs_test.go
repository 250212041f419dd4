// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/engine"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestGetBlobs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	get := func(digests ...[]byte) (contents [][]byte, _ error) {
		stream, err := c.files.GetBlobs(c.Ctx, &volleyv1.GetBlobsRequest{Digests: digests})
		for err == nil {
			var m *volleyv1.GetBlobsResponse
			m, err = stream.Recv()
			for _, b := range m.GetBlobs() {
				if sum := sha256.Sum256(b.GetData()); !bytes.Equal(sum[:], b.GetDigest()) {
					t.Errorf("%x has other content", b.GetDigest())
				}
				contents = append(contents, b.GetData())
			}
		}
		if errors.Is(err, io.EOF) {
			return contents, nil
		}
		return contents, err
	}
	small := [][]byte{[]byte("first"), make([]byte, maxSmallBlobBytes), {}}
	digests := [][]byte{make([]byte, sha256.Size)} // of no blob
	for _, content := range append([][]byte{make([]byte, maxSmallBlobBytes+1)}, small...) {
		sum := sha256.Sum256(content)
		if err := c.put(sum[:], content); err != nil {
			t.Fatal(err)
		}
		digests = append(digests, sum[:])
	}
	if got, err := get(digests...); err != nil || !slices.EqualFunc(got, small, bytes.Equal) {
		t.Errorf("%d blobs, want the %d small ones: %v", len(got), len(small), err)
	}
	if got, err := get(); err != nil || len(got) > 0 {
		t.Errorf("no digests: %d blobs, %v", len(got), err)
	}
	_, err := get(digests[1], []byte("short"))
	wantStatus(t, err, codes.InvalidArgument, "digests[1]")
	_, err = get(slices.Repeat(digests[:1], maxSmallBlobs+1)...)
	wantStatus(t, err, codes.InvalidArgument, "10000")
}
