// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"crypto/sha256"
	"os"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/data/blobsum"
	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestBundleIsStoredWhole(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if err := os.WriteFile(root+"/model", []byte("abcdef"), 0o644); err != nil {
		t.Fatal(err)
	}
	x, err := bundle.Cut(t.Context(), root, []string{root + "/model"}, bundle.Options{PieceBytes: 2})
	if err != nil {
		t.Fatal(err)
	}
	digests := bundle.BlobsOf(x.Bundle())
	for _, hasStore := range []bool{false, true} {
		c := &cluster{dir: t.TempDir()}
		if hasStore {
			dir := t.TempDir()
			c.openStore = func(context.Context) (objstore.Store, error) { return objstore.OpenDir(dir) }
		}
		dispatchtest.New(t, dispatchtest.Config{Serve: c.serve})
		c.submit(single("first"))
		want := func(what string, code codes.Code, err error) {
			t.Helper()
			if status.Code(err) != code {
				t.Fatalf("store: %t: %s: got %v, want %v", hasStore, what, err, code)
			}
		}
		submit := func(b *volleyv1.Bundle) error {
			spec := single("large")
			spec.Bundles, spec.Inputs = []*volleyv1.Bundle{b}, []*volleyv1.Input{{Path: "model", External: root + "/model", Digest: digests[0], Bundle: 1}}
			_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
			return err
		}
		put := func(digest, content []byte) error {
			stream, err := c.files.PutBlob(c.Ctx)
			want("upload", codes.OK, err)
			_ = stream.Send(&volleyv1.PutBlobRequest{Digest: digest, Data: content, OfBundle: true}) // CloseAndRecv has the error
			_, err = stream.CloseAndRecv()
			return err
		}
		for n, digest := range digests {
			missing, err := c.files.FindMissingBlobs(c.Ctx, &volleyv1.FindMissingBlobsRequest{Digests: digests, OfBundle: true})
			if err != nil || len(missing.GetDigests()) != len(digests)-n {
				t.Fatalf("after %d uploads: %v, %v", n, missing, err)
			}
			want("half an upload", codes.FailedPrecondition, submit(x.Bundle()))
			content, _ := x.ReadBlob(root, digest)
			want("upload", codes.OK, put(digest, content))
		}
		want("other content for a stored digest", codes.InvalidArgument, put(digests[0], []byte("xy")))
		want("chunks that the job does not name", codes.InvalidArgument, submit(&volleyv1.Bundle{Index: x.Bundle().GetIndex()}))
		want("no digest", codes.InvalidArgument, submit(&volleyv1.Bundle{}))
		want("all is there", codes.OK, submit(x.Bundle()))

		_, err := c.api.Blobs.Collect(c.Ctx, time.Now().Add(24*time.Hour))
		want("collect", codes.OK, err)
		content, err := c.api.Blobs.ReadBundleBlob(c.Ctx, digests[1])
		if onDisk, _ := c.blobs.Has(digests[1]); string(content) != "cd" || onDisk == hasStore {
			t.Errorf("store: %t: got %q, %v; on the coordinator's disk: %t", hasStore, content, err, onDisk)
		}
	}
}

func TestOnlyACoordinatorOfOneUserTrustsChecksums(t *testing.T) {
	t.Parallel()
	content := []byte("chunk")
	digest := sha256.Sum256(content)
	other := sha256.Sum256([]byte("other"))
	sum := blobsum.Of(content)
	for name, tt := range map[string]struct {
		trusts   bool
		digest   []byte
		checksum *uint32
		want     codes.Code
	}{
		"right":                        {true, digest[:], &sum, codes.OK},
		"changed since it was hashed":  {true, digest[:], new(sum + 1), codes.InvalidArgument},
		"it is not hashed":             {true, other[:], &sum, codes.OK},
		"without a checksum it is":     {true, other[:], nil, codes.InvalidArgument},
		"other coordinators always do": {false, other[:], &sum, codes.InvalidArgument},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, engine.Options{})
			c.api.Blobs.trustsChecksums = tt.trusts
			stream, err := c.files.PutBlob(c.Ctx)
			if err != nil {
				t.Fatal(err)
			}
			_ = stream.Send(&volleyv1.PutBlobRequest{Digest: tt.digest, Data: content, OfBundle: true, Checksum: tt.checksum}) // CloseAndRecv has the error
			_, err = stream.CloseAndRecv()
			if has, _ := c.blobs.Has(tt.digest); status.Code(err) != tt.want || has != (err == nil) {
				t.Errorf("got %v, want %v; stored: %t", err, tt.want, has)
			}
		})
	}
}
