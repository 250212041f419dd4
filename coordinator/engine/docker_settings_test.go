// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestImagesWithVolumesFitTheFormatOfImages(t *testing.T) {
	t.Parallel()
	img := &volleyv1.Image{Variants: []*volleyv1.ImageVariant{{StopSignal: "INT", Volumes: []string{"/data"}}}}
	spec := &volleyv1.JobSpec{Container: &volleyv1.Container{Image: img}, Aws: &volleyv1.AwsJob{Platform: "linux/amd64"}}
	for _, e := range []*journalv1.Entry{
		{Op: &journalv1.Entry_ImagePut{ImagePut: img}},
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec}}},
		{Op: &journalv1.Entry_DefinitionRegister{DefinitionRegister: &volleyv1.Definition{Spec: spec}}},
	} {
		before := state.FormatOf(e)
		dropDockerSettings(e)
		if after := state.FormatOf(e); before != state.FormatDockerSettings || after != state.FormatImages {
			t.Errorf("%T: from format %d to %d", e.GetOp(), before, after)
		}
	}
}
