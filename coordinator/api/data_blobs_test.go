// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestBlobsOfDataSet: each is needed for a plan and a submit, is not collected, and is in backups.
func TestBlobsOfDataSet(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	spec := single("a")
	spec.SubmitDir = t.TempDir()
	spec.Workdir = spec.GetSubmitDir() // inputs are not stored then, but the data set is
	if err := os.WriteFile(filepath.Join(spec.GetSubmitDir(), "d.txt"), []byte("a\nb\nc\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := &volleyv1.Map{Over: "d.txt", Shard: &volleyv1.Shard{By: &volleyv1.Shard_Rows{Rows: 2}}}
	spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}
	built, err := dataset.Build(t.Context(), spec.GetSubmitDir(), m, dataset.BuildOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer built.Close()
	var want [][]byte
	for _, b := range built.Blobs() {
		_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
		wantStatus(t, err, codes.FailedPrecondition, "map.data: its content")
		_, err = c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
		wantStatus(t, err, codes.FailedPrecondition, "call PutBlob first")
		content, err := io.ReadAll(b.Content)
		if err == nil {
			err = c.put(b.Digest, content)
		}
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, b.Digest)
	}
	c.submit(spec)
	if n, err := c.api.Blobs.Collect(c.Ctx, time.Now().Add(time.Hour)); n != 0 || err != nil {
		t.Errorf("%d blobs were collected, %v", n, err)
	}
	slices.SortFunc(want, bytes.Compare)
	if got, err := c.api.Outputs.Digests(c.Ctx); len(want) != 4 || !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("a backup has %x, %v; want index, layout, copy and identities: %x", got, err, want)
	}
}
