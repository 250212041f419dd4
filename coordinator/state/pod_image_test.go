// SPDX-License-Identifier: Apache-2.0

package state

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPodRunsOnlyItsImage(t *testing.T) {
	t.Parallel()
	image := &volleyv1.Image{Repository: "app", Digest: "1"}
	for _, c := range []struct {
		container         *volleyv1.Container
		podImage, refusal string
	}{
		{nil, "", ""},
		{nil, "app@1", "another image"},
		{&volleyv1.Container{Image: image}, "app@1", ""},
		{&volleyv1.Container{Image: image}, "app@2", "another image"},
		{&volleyv1.Container{Image: image}, "", "another image"},
		{&volleyv1.Container{Image: &volleyv1.Image{Name: "app.tar"}}, "", "registry"},
		{&volleyv1.Container{Image: image, User: "root"}, "app@1", "image.user"},
		{&volleyv1.Container{Image: image, ReadOnly: true}, "app@1", "image.readOnly"},
		{&volleyv1.Container{Image: image, Mounts: []*volleyv1.Mount{{Target: "/a"}}}, "app@1", "image.mounts"},
	} {
		place := NewPlace(&volleyv1.JobSpec{Container: c.container})
		w := PlannedWorker(&volleyv1.Hello{Images: &volleyv1.ImageSupport{IsPod: true, PodImage: c.podImage}})
		if reason, _ := place.ImageRefusal(w); place.Matches(w) != (c.refusal == "") || !strings.Contains(reason, c.refusal) {
			t.Errorf("%v in a pod of %q: %q, want %q", c.container, c.podImage, reason, c.refusal)
		}
	}
}
