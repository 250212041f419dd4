// SPDX-License-Identifier: Apache-2.0

package api

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// imageOfLayer returns an image that has the digest of its only layer, and the digest of that blob.
func imageOfLayer(name, layer string) (*volleyv1.Image, []byte) {
	sum := sha256.Sum256([]byte(layer))
	digest := imagespec.FormatDigest(sum[:])
	return &volleyv1.Image{Name: name, Digest: digest, Variants: []*volleyv1.ImageVariant{
		{Platform: "linux/amd64", Layers: []*volleyv1.ImageLayer{{Digest: digest, Size: int64(len(layer))}}},
	}}, sum[:]
}

func TestLoadAndRemoveImage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	img, blob := imageOfLayer("app:1", "layer")
	load := func(img *volleyv1.Image) error {
		_, err := volleyv1.NewImageServiceClient(c.Conn).LoadImage(c.Ctx, &volleyv1.LoadImageRequest{Image: img})
		return err
	}
	remove := func(text string) error {
		_, err := volleyv1.NewImageServiceClient(c.Conn).RemoveImage(c.Ctx, &volleyv1.RemoveImageRequest{Image: text})
		return err
	}
	wantKept := func(want bool) {
		t.Helper()
		if named, err := c.api.Blobs.Referenced(c.Ctx); err != nil || named[string(blob)] != want {
			t.Errorf("the layer is kept: %v, want %v (%v)", named[string(blob)], want, err)
		}
	}
	wantStatus(t, load(nil), codes.InvalidArgument, "image.name")
	wantStatus(t, load(img), codes.FailedPrecondition, "was not stored")
	wantStatus(t, c.put(blob, []byte("layer")), codes.OK)
	wantStatus(t, load(img), codes.OK)
	c.Restart()
	wantKept(true)

	wantStatus(t, remove(""), codes.InvalidArgument, "image is empty")
	wantStatus(t, remove("app:2"), codes.NotFound, "app:2")
	wantStatus(t, remove(img.GetDigest()[7:10]), codes.NotFound)
	wantStatus(t, remove(img.GetDigest()[7:11]), codes.OK)
	wantKept(false)

	wantStatus(t, load(img), codes.OK)
	spec := single("job")
	spec.Container = &volleyv1.Container{}
	spec.Container.Image, _ = imageOfLayer("same.tar", "layer")
	id := c.submit(spec)
	wantStatus(t, remove("app:1"), codes.FailedPrecondition, "job "+id+" uses")
}

func TestPullImageAsksAbleNodes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	for _, o := range []workertest.Options{
		{NodeID: "able", Images: &volleyv1.ImageSupport{}},
		{NodeID: "gpu", Pool: "gpu", Images: &volleyv1.ImageSupport{}},
		{NodeID: "refuses", Images: &volleyv1.ImageSupport{Refusal: "no user namespaces"}},
		{NodeID: "old"},
	} {
		c.Worker(o).Send(&volleyv1.ConnectRequest{Images: &volleyv1.NodeImages{}})
	}
	c.Until("all have reported", func(*state.State) bool { return len(c.Dispatch.Images().Nodes()) == 4 })
	img, _ := imageOfLayer("app:1", "layer")
	img.Repository = "registry.example/app"
	_, err := volleyv1.NewPoolServiceClient(c.Conn).PutPool(c.Ctx, &volleyv1.PutPoolRequest{Pool: &volleyv1.Pool{Name: "named", Nodes: []string{"ab*"}}})
	wantStatus(t, err, codes.OK)
	for _, tt := range []struct {
		pool, platform string
		want           []string
	}{
		{"", "linux/amd64", []string{"able", "gpu"}},
		{"volley", "linux/amd64", []string{"able", "gpu"}},
		{"gpu", "linux/amd64", []string{"gpu"}},
		{"named", "linux/amd64", []string{"able"}},
		{"", "linux/arm64", nil},
	} {
		img.Variants[0].Platform = tt.platform
		r, err := volleyv1.NewImageServiceClient(c.Conn).PullImage(c.Ctx, &volleyv1.PullImageRequest{Image: img, Pool: tt.pool})
		if err != nil || !slices.Equal(r.GetNodeIds(), tt.want) {
			t.Errorf("%+v: %v, %v", tt, r, err)
		}
	}
}

// TestImageWaitWakesWatchers: no entry of the journal comes with the progress of a pull.
func TestImageWaitWakesWatchers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	w := c.Worker(workertest.Options{NodeID: "w1", Lazy: true, Images: &volleyv1.ImageSupport{}})
	img, _ := imageOfLayer("app:1", "layer")
	img.Repository = "registry.example/app"
	spec := single("job")
	spec.Container = &volleyv1.Container{Image: img}
	id := c.submit(spec)
	watch, err := c.WatchJob(c.Ctx, &volleyv1.WatchJobRequest{JobId: id, MinIntervalMs: 10})
	wantStatus(t, err, codes.OK)
	report := func(state volleyv1.NodeImageState, done, want int64) {
		t.Helper()
		w.Send(&volleyv1.ConnectRequest{Images: &volleyv1.NodeImages{Images: []*volleyv1.NodeImage{
			{Id: imagespec.IDs(img)[0], Name: "app:1", State: state, DoneBytes: done, TotalBytes: 5},
		}}})
		for {
			m, err := watch.Recv()
			if err != nil {
				t.Fatal(err)
			}
			if m.GetJob().GetImageWait().GetImage().GetDoneBytes() == want {
				return
			}
		}
	}
	report(volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING, 1, 1)
	report(volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING, 5, 5)
	why, err := c.ExplainJob(c.Ctx, &volleyv1.ExplainJobRequest{JobId: id})
	if err != nil || !strings.Contains(why.GetReason(), "waits for the image app:1: w1 is unpacking 5 B, for ") {
		t.Errorf("why: %v, %v", why, err)
	}
	report(volleyv1.NodeImageState_NODE_IMAGE_STATE_READY, 5, 0)
}
