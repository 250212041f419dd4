// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxLoadedImages bounds the table, which clients fetch whole for each job with an image.
const maxLoadedImages = 1000

// imageTable has the loaded container images by name. They are replaced, never written to. A job has its own
// copy of its image, so no change here affects it.
type imageTable map[string]*volleyv1.Image

func (t imageTable) sorted() []*volleyv1.Image {
	list := make([]*volleyv1.Image, 0, len(t))
	for _, name := range slices.Sorted(maps.Keys(t)) {
		list = append(list, t[name])
	}
	return list
}

// put keeps an image under its name. existed: the same image had that name.
func (t imageTable) put(img *volleyv1.Image) (existed bool, err error) {
	if err := checkLoadedImage(img); err != nil {
		return false, err
	}
	before := t[img.GetName()]
	if before == nil && len(t) >= maxLoadedImages {
		return false, fmt.Errorf("image %q: %w: %d images are loaded, which is the most; remove some with `volley image rm`", img.GetName(), ErrConflict, len(t))
	}
	t[img.GetName()] = proto.CloneOf(img)
	return proto.Equal(before, img), nil
}

func (t imageTable) delete(name string) error {
	if t[name] == nil {
		return fmt.Errorf("image %q: %w: none was loaded under that name", name, ErrNotFound)
	}
	delete(t, name)
	return nil
}

func (t imageTable) check() error {
	for name, img := range t {
		if name != img.GetName() {
			return fmt.Errorf("image %q is kept as %q", img.GetName(), name)
		}
		if err := checkLoadedImage(img); err != nil {
			return err
		}
	}
	return nil
}

func checkLoadedImage(img *volleyv1.Image) error {
	if err := imagespec.Validate(img); err != nil {
		return fmt.Errorf("image: %w: %w", ErrInvalid, err)
	}
	if img.GetRepository() != "" {
		return fmt.Errorf("image %q: %w: it has the repository %s, but the layers of a loaded image are blobs", img.GetName(), ErrInvalid, img.GetRepository())
	}
	return nil
}
