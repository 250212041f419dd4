// SPDX-License-Identifier: Apache-2.0

package imagespec

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// minDigestDigits is the shortest beginning of a digest that selects an image.
const minDigestDigits = 4

// Selection is what RemoveImageRequest.image means.
type Selection struct {
	// Loaded are the names of loaded images.
	Loaded []string
	// IDs has the NodeImage.id of the copies. It is empty if nothing matches.
	IDs map[string]bool
}

// Select finds the images of a name, or else those whose digest begins with text. It fails if several digests do.
func Select(text string, all *volleyv1.ListImagesResponse) (Selection, error) {
	s, _ := selectBy(all, func(name, _ string) bool { return name == text })
	digits := strings.TrimPrefix(text, digestPrefix)
	if len(s.IDs) > 0 || len(digits) < minDigestDigits {
		return s, nil
	}
	s, digests := selectBy(all, func(_, digest string) bool { return strings.HasPrefix(digest, digestPrefix+digits) })
	if len(digests) > 1 {
		return Selection{}, fmt.Errorf("several digests begin with %s: %s", digits, strings.Join(digests, ", "))
	}
	return s, nil
}

func selectBy(all *volleyv1.ListImagesResponse, matches func(name, digest string) bool) (s Selection, digests []string) {
	s.IDs = map[string]bool{}
	found := map[string]bool{}
	for _, img := range all.GetLoaded() {
		if matches(img.GetName(), img.GetDigest()) {
			s.Loaded, found[img.GetDigest()] = append(s.Loaded, img.GetName()), true
			for _, id := range IDs(img) {
				s.IDs[id] = true
			}
		}
	}
	for _, node := range all.GetNodes() {
		for _, img := range node.GetImages().GetImages() {
			if matches(img.GetName(), img.GetDigest()) {
				s.IDs[img.GetId()], found[img.GetDigest()] = true, true
			}
		}
	}
	return s, slices.Sorted(maps.Keys(found))
}

// IDs returns the ID of each variant.
func IDs(img *volleyv1.Image) (ids []string) {
	for _, v := range img.GetVariants() {
		ids = append(ids, ID(v))
	}
	return ids
}
