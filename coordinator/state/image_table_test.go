// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/image/imagespec"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func imagePut(name, repository string, content byte) *journalv1.Entry {
	digest := imagespec.FormatDigest(bytes.Repeat([]byte{content}, 32))
	return &journalv1.Entry{Op: &journalv1.Entry_ImagePut{ImagePut: &volleyv1.Image{
		Name: name, Digest: digest, Repository: repository,
		Variants: []*volleyv1.ImageVariant{{Platform: "linux/amd64", Layers: []*volleyv1.ImageLayer{{Digest: digest}}}},
	}}}
}

func TestLoadedImages(t *testing.T) {
	t.Parallel()
	remove := func(name string) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_ImageDelete{ImageDelete: &journalv1.ImageDelete{Name: name}}}
	}
	s := New()
	apply := func(e *journalv1.Entry, want error) {
		t.Helper()
		if _, _, err := s.Apply(e); !errors.Is(err, want) {
			t.Fatalf("%v: %v, want %v", e, err, want)
		}
	}
	apply(imagePut("b", "", 1), nil)
	apply(imagePut("a", "", 1), nil)
	apply(imagePut("c", "", 1), nil)
	apply(imagePut("b", "", 2), nil)
	apply(imagePut("", "", 1), ErrInvalid)
	apply(imagePut("d", "registry.example/d", 1), ErrInvalid)
	apply(remove("c"), nil)
	apply(remove("c"), ErrNotFound)

	frozen := s.Freeze()
	for i := 2; i < maxLoadedImages; i++ {
		apply(imagePut(fmt.Sprint(i), "", 1), nil)
	}
	apply(imagePut("one too many", "", 1), ErrConflict)
	apply(imagePut("a", "", 3), nil)

	var snapshot bytes.Buffer
	if err := frozen.Write(&snapshot); err != nil {
		t.Fatal(err)
	}
	read, err := Read(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	want := []*volleyv1.Image{imagePut("a", "", 1).GetImagePut(), imagePut("b", "", 2).GetImagePut()}
	if got := read.LoadedImages(); !slices.EqualFunc(got, want, func(a, b *volleyv1.Image) bool { return proto.Equal(a, b) }) || read.Format() != FormatImages {
		t.Errorf("the snapshot has format %d and %v", read.Format(), got)
	}
}
