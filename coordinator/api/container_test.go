// SPDX-License-Identifier: Apache-2.0

package api

import (
	"crypto/sha256"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// specWithImage has an image of one layer that is a blob.
func specWithImage(layer string) *volleyv1.JobSpec {
	sum := sha256.Sum256([]byte(layer))
	digest := imagespec.FormatDigest(sum[:])
	spec := single("a")
	spec.Container = &volleyv1.Container{
		Image:  &volleyv1.Image{Name: "app.tar", Digest: digest, Variants: []*volleyv1.ImageVariant{{Platform: "linux/amd64", Layers: []*volleyv1.ImageLayer{{Digest: digest}}}}},
		Mounts: []*volleyv1.Mount{{Source: "/data", Target: "/data"}},
	}
	return spec
}

func TestSubmitWithImage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	refused := func(code codes.Code, want string, change func(*volleyv1.JobSpec)) {
		t.Helper()
		spec := specWithImage("layer")
		change(spec)
		_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
		wantStatus(t, err, code, want)
	}
	refused(codes.FailedPrecondition, "image app.tar: its content", func(*volleyv1.JobSpec) {})
	refused(codes.InvalidArgument, "container.image", func(s *volleyv1.JobSpec) { s.Container.Image = nil })
	refused(codes.InvalidArgument, "container.mounts[0]: the source", func(s *volleyv1.JobSpec) { s.Container.Mounts[0].Source = "/data/../etc" })
	refused(codes.InvalidArgument, "container.user", func(s *volleyv1.JobSpec) { s.Container.User = "a\nb" })
	refused(codes.InvalidArgument, imagespec.LoginSecret, func(s *volleyv1.JobSpec) { s.Secrets = []*volleyv1.Secret{{Name: imagespec.LoginSecret}} })

	pulled := specWithImage("in a registry")
	pulled.Container.Image.Repository = "localhost:1/app"
	c.submit(pulled)

	sum := sha256.Sum256([]byte("layer"))
	if err := c.put(sum[:], []byte("layer")); err != nil {
		t.Fatal(err)
	}
	c.submit(specWithImage("layer"))
	if n, err := c.api.Blobs.Collect(c.Ctx, time.Now().Add(time.Hour)); n != 0 || err != nil {
		t.Errorf("%d layers were collected, %v", n, err)
	}
}
