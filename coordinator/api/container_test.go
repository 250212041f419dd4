// SPDX-License-Identifier: Apache-2.0

package api

import (
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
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

// TestContainerDifferences: exactly the changes that make points run again are named.
func TestContainerDifferences(t *testing.T) {
	t.Parallel()
	before := specWithImage("layer")
	for want, change := range map[string]func(*volleyv1.JobSpec){
		"": func(s *volleyv1.JobSpec) {
			s.Container.Image.Name, s.Container.SharedMemoryBytes, s.Secrets = "b.tar", 1, []*volleyv1.Secret{{Name: imagespec.LoginSecret}}
		},
		"the image app.tar changed since job 1 (": func(s *volleyv1.JobSpec) { s.Container = specWithImage("other").Container },
		"the image app.tar was removed":           func(s *volleyv1.JobSpec) { s.Container = nil },
		"image.entrypoint changed":                func(s *volleyv1.JobSpec) { s.Container.Entrypoint = []string{"a"} },
		"image.user changed":                      func(s *volleyv1.JobSpec) { s.Container.User = "root" },
		"image.directory changed":                 func(s *volleyv1.JobSpec) { s.Container.Directory = "/a" },
		"image.mounts changed":                    func(s *volleyv1.JobSpec) { s.Container.Mounts[0].ReadOnly = true },
	} {
		now := specWithImage("layer")
		change(now)
		got := differences(now, &earlierJob{id: 1, spec: before}, false)
		same := sharding.JobIdentity(now) == sharding.JobIdentity(before)
		if same != (want == "") || same != (len(got) == 0) || !strings.HasPrefix(strings.Join(got, "; "), want) {
			t.Errorf("want %q: got %q, same identity: %t", want, got, same)
		}
	}
}
