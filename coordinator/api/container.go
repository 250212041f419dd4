// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkContainer validates the image of a job, and how its tasks run there.
func checkContainer(spec *volleyv1.JobSpec) error {
	c := spec.GetContainer()
	if c == nil {
		return nil
	}
	if err := imagespec.Validate(c.GetImage()); err != nil {
		return invalid("container.image: %v", err)
	}
	if err := sharding.CheckContainer(c); err != nil {
		return invalid("container.%v", err)
	}
	return nil
}

// layerBlobs returns the digests of the layers that the coordinator keeps for a valid image: none for nil, or
// for an image that workers pull from a registry.
func layerBlobs(img *volleyv1.Image) (digests [][]byte) {
	if img.GetRepository() != "" {
		return nil
	}
	for _, v := range img.GetVariants() {
		for _, layer := range v.GetLayers() {
			if digest, err := imagespec.ParseDigest(layer.GetDigest()); err == nil {
				digests = append(digests, digest)
			}
		}
	}
	return digests
}

// containerDifferences describes the changes of a job's container that make its points run again. Either may
// be nil.
func containerDifferences(now, before *volleyv1.Container, since string) (out []string) {
	img, was := now.GetImage(), before.GetImage()
	switch {
	case now == nil && before == nil:
		return nil
	case before == nil:
		return []string{fmt.Sprintf("the image %s is new %s", img.GetName(), since)}
	case now == nil:
		return []string{fmt.Sprintf("the image %s was removed %s", was.GetName(), since)}
	case img.GetDigest() == was.GetDigest():
	case img.GetName() == was.GetName():
		out = append(out, fmt.Sprintf("the image %s changed %s (%s, was %s)", img.GetName(), since, imagespec.ShortDigest(img.GetDigest()), imagespec.ShortDigest(was.GetDigest())))
	default:
		out = append(out, fmt.Sprintf("the image changed %s (%s, was %s)", since, img.GetName(), was.GetName()))
	}
	note := func(key string, same bool) {
		if !same {
			out = append(out, fmt.Sprintf("image.%s changed %s", key, since))
		}
	}
	note("entrypoint", slices.Equal(now.GetEntrypoint(), before.GetEntrypoint()))
	note("user", now.GetUser() == before.GetUser())
	note("directory", now.GetDirectory() == before.GetDirectory())
	note("mounts", slices.EqualFunc(now.GetMounts(), before.GetMounts(), func(a, b *volleyv1.Mount) bool {
		return a.GetSource() == b.GetSource() && a.GetTarget() == b.GetTarget() && a.GetReadOnly() == b.GetReadOnly()
	}))
	return out
}
