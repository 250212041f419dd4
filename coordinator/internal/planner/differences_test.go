// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func jobWithImage(digest string) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Name: "a", Command: []string{"true"}, Container: &volleyv1.Container{
		Image:  &volleyv1.Image{Name: "app.tar", Digest: "sha256:" + strings.Repeat(digest, 64)},
		Mounts: []*volleyv1.Mount{{Source: "/data", Target: "/data"}},
	}}
}

// TestContainerDifferences: exactly the changes that make points run again are named.
func TestContainerDifferences(t *testing.T) {
	t.Parallel()
	before := jobWithImage("a")
	for want, change := range map[string]func(*volleyv1.JobSpec){
		"": func(s *volleyv1.JobSpec) {
			s.Container.Image.Name, s.Container.SharedMemoryBytes, s.Secrets = "b.tar", 1, []*volleyv1.Secret{{Name: imagespec.LoginSecret}}
		},
		"the image app.tar changed since job 1 (": func(s *volleyv1.JobSpec) { s.Container = jobWithImage("b").Container },
		"the image app.tar was removed":           func(s *volleyv1.JobSpec) { s.Container = nil },
		"image.entrypoint changed":                func(s *volleyv1.JobSpec) { s.Container.Entrypoint = []string{"a"} },
		"image.user changed":                      func(s *volleyv1.JobSpec) { s.Container.User = "root" },
		"image.directory changed":                 func(s *volleyv1.JobSpec) { s.Container.Directory = "/a" },
		"image.mounts changed":                    func(s *volleyv1.JobSpec) { s.Container.Mounts[0].ReadOnly = true },
	} {
		now := jobWithImage("a")
		change(now)
		got := differences(now, &earlierJob{Progress: jobresults.Progress{ID: 1, Spec: before}}, false)
		same := sharding.JobIdentity(now) == sharding.JobIdentity(before)
		if same != (want == "") || same != (len(got) == 0) || !strings.HasPrefix(strings.Join(got, "; "), want) {
			t.Errorf("want %q: got %q, same identity: %t", want, got, same)
		}
	}
}

func TestChangedResources(t *testing.T) {
	t.Parallel()
	two := &volleyv1.Resources{Gpu: 2}
	group := &volleyv1.MultiNode{Groups: []*volleyv1.NodeGroup{{Resources: two}}}
	said := []string{"resources changed since job 4, but results are reused anyway: --fresh runs all again"}
	for name, tt := range map[string]struct {
		now    *volleyv1.JobSpec
		reused uint64
		want   []string
	}{
		"changed":           {&volleyv1.JobSpec{Resources: two}, 2, said},
		"of a group":        {&volleyv1.JobSpec{MultiNode: group}, 2, said},
		"nothing is reused": {&volleyv1.JobSpec{Resources: two}, 0, nil},
		"none, as before":   {&volleyv1.JobSpec{Resources: &volleyv1.Resources{}}, 2, nil},
	} {
		p := &volleyv1.PlanJobResponse{Reused: tt.reused}
		if noteChangedResources(p, tt.now, &earlierJob{Progress: jobresults.Progress{ID: 4, Spec: &volleyv1.JobSpec{}}}); !slices.Equal(p.GetReasons(), tt.want) {
			t.Errorf("%s: %q", name, p.GetReasons())
		}
	}
}
