// SPDX-License-Identifier: Apache-2.0

package image

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fileEndings mark a name as that of a file, also of a kind that Open only explains.
var fileEndings = []string{".tar", ".tgz", ".tar.gz", ".tar.zst", ".tar.bz2", ".tar.xz", ".sif", ".simg", ".sqsh", ".squashfs"}

// IsPath reports whether a name means a file or directory, and no image in a
// registry. It looks at the name alone: a directory begins with ./, ../, ~/ or /,
// or ends in /.
func IsPath(image string) bool {
	if strings.Contains(image, "://") {
		return false
	}
	file, _, _ := strings.Cut(image, ":")
	first, _, _ := strings.Cut(file, "/")
	return strings.HasPrefix(file, "/") || strings.HasSuffix(file, "/") || strings.HasPrefix(first, ".") || first == "~" ||
		slices.ContainsFunc(fileEndings, func(ending string) bool { return strings.HasSuffix(file, ending) })
}

// Canonical returns the full form of a name in a registry, for comparing:
// index.docker.io/library/python:latest for python. Of a tag and a digest, the
// digest counts.
func Canonical(image string) (string, error) {
	ref, err := parseName(image)
	if err != nil {
		return "", err
	}
	return ref.Name(), nil
}

// FindLoaded returns the image that has a name, in any spelling, or nil. As in podman, which puts localhost/ before
// the names of images that it has built, app:1 also finds localhost/app:1.
func FindLoaded(images []*volleyv1.Image, image string) *volleyv1.Image {
	for _, wanted := range []string{image, "localhost/" + image} {
		full, err := Canonical(wanted)
		for _, img := range images {
			if other, _ := Canonical(img.GetName()); img.GetName() == wanted || err == nil && other == full {
				return img
			}
		}
	}
	return nil
}

func parseName(image string) (name.Reference, error) {
	ref, err := parseReference(strings.TrimPrefix(image, "docker://"))
	if err != nil {
		return nil, fmt.Errorf("%.200q is not the name of an image: %w", image, err)
	}
	return ref, nil
}

// parseReference names the cause of a failure, which name.ParseReference does not.
func parseReference(s string) (name.Reference, error) {
	if scheme, _, ok := strings.Cut(s, "://"); ok {
		return nil, fmt.Errorf("write [REGISTRY/]NAME[:TAG], without %s://", scheme)
	}
	s, digest, hasDigest := strings.Cut(s, "@")
	repository := s
	if colon := strings.LastIndexByte(s, ':'); colon > strings.LastIndexByte(s, '/') {
		repository = s[:colon]
	}
	if host, path, ok := strings.Cut(repository, "/"); ok && strings.ContainsAny(host, ".:") {
		s, repository = strings.ToLower(host)+s[len(host):], path
	}
	if repository != strings.ToLower(repository) {
		return nil, fmt.Errorf("%q must be in lower case", repository)
	}
	for part := range strings.SplitSeq(repository, "/") {
		if part == "" || strings.Trim(part, "._-") != part {
			return nil, errors.New("each part of it must begin and end with a letter or digit")
		}
	}
	tag, err := name.NewTag(s)
	if err != nil || !hasDigest {
		return tag, err
	}
	if _, err := imagespec.ParseDigest(digest); err != nil {
		return nil, err
	}
	return tag.Context().Digest(digest), nil
}

// isLoopback reports whether a host, without a port, is this machine.
func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && addr.IsLoopback()
}
