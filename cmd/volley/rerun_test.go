// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestMovedTagNote(t *testing.T) {
	t.Parallel()
	registry := imagetest.NewRegistry(t)
	push := func(greeting string) *volleyv1.Image {
		layers := []imagetest.Layer{imagetest.Tar(imagetest.File("greeting", greeting))}
		img, err := image.Resolve(t.Context(), registry.Push("app:1", imagetest.Image{Layers: layers}))
		if err != nil {
			t.Fatal(err)
		}
		return img
	}
	old, current := push("hello"), push("good day")
	if got := findingtest.WantKind(t, finding.ImageTagMoved, movedTagWarning(t.Context(), old, nil)).GetText(); !strings.Contains(got, "now means "+imagespec.ShortDigest(current.GetDigest())) {
		t.Errorf("after a push: %q", got)
	}
	for name, img := range map[string]*volleyv1.Image{
		"the same":                    current,
		"by digest":                   {Name: registry.Host + "/app@" + old.GetDigest(), Digest: old.GetDigest(), Repository: old.GetRepository()},
		"gone from the registry":      {Name: registry.Host + "/app:2", Digest: old.GetDigest(), Repository: old.GetRepository()},
		"loaded, and removed since":   {Name: old.GetName(), Digest: old.GetDigest()},
		"not resolved, as AWS allows": {Name: old.GetName()},
	} {
		if got := movedTagWarning(t.Context(), img, nil); got != nil {
			t.Errorf("%s: %q", name, got)
		}
	}
}
