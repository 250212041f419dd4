// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/jobfile"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/sandbox"
)

// loadedImages returns the images that `volley image load` has given to the coordinator of this command. It
// creates no state directory.
func loadedImages(ctx context.Context, a *app) (images []*volleyv1.Image, err error) {
	if to, err := a.resolveTarget(); err == nil && to.Addr == "" {
		if _, err := a.stateDir(false); errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
	}
	err = a.withSession(ctx, func(s *session) error {
		return s.retryOnRejoin(ctx, sessionOptions{}, func() (err error) {
			images, err = s.LoadedImages(ctx)
			return err
		})
	})
	return images, err
}

// quietLayerBytes is the size up to which a layer is stored too fast to be worth a message.
const quietLayerBytes = 64 << 20

// storeLocalImage gives the coordinator the layers of an image from a file or directory, if the job has one.
func storeLocalImage(ctx context.Context, stderr io.Writer, s *session, l *jobfile.Loaded) error {
	if l.LocalImage == nil {
		return nil
	}
	img := l.Spec.GetContainer().GetImage()
	if s.embedded != nil && s.embedded.OnlyNode() && imageBytes(img) > quietLayerBytes {
		// The job would fail with the same reason, but only after gigabytes were copied.
		if refusal := sandbox.ProbeImages(s.embedded.Dir()).GetRefusal(); refusal != "" {
			return &client.Error{Kind: client.Refused, Msg: "this machine cannot run images: " + refusal}
		}
	}
	return storeLayers(ctx, stderr, s, img, l.LocalImage)
}

// storeLayers gives the coordinator the layers of img that it lacks, from local.
func storeLayers(ctx context.Context, stderr io.Writer, s *session, img *volleyv1.Image, local *image.Local) error {
	return s.StoreImage(ctx, img, func(layer *volleyv1.ImageLayer) (io.ReadCloser, error) {
		if layer.GetSize() > blob.MaxSize {
			return nil, fmt.Errorf("a layer has %s, and at most %s can be stored: pull the image from a registry", render.Bytes(layer.GetSize()), render.Bytes(blob.MaxSize))
		}
		if layer.GetSize() > quietLayerBytes {
			fmt.Fprintf(stderr, "storing %s of the image %s\n", render.Bytes(layer.GetSize()), render.Clean(img.GetName()))
		}
		return local.OpenLayer(layer.GetDigest())
	})
}

// imageBytes returns the size of all layers of an image.
func imageBytes(img *volleyv1.Image) (n int64) {
	for _, v := range img.GetVariants() {
		for _, layer := range v.GetLayers() {
			n += layer.GetSize()
		}
	}
	return n
}

// addContainerFacts adds the image of a job and how tasks run in it. c may be nil.
func addContainerFacts(f *facts, c *volleyv1.Container) {
	if c == nil {
		return
	}
	text := fmt.Sprintf("%s (%s)", c.GetImage().GetName(), strings.Join(imagespec.Platforms(c.GetImage()), ", "))
	if c.GetUser() != "" {
		text += ", as " + c.GetUser()
	}
	if c.GetDirectory() != "" {
		text += ", in " + c.GetDirectory()
	}
	if c.GetReadOnly() {
		text += ", read-only"
	}
	if n := c.GetSharedMemoryBytes(); n > 0 {
		text += ", " + render.Bytes(n) + " of shared memory"
	}
	f.add("image", "%s", render.Clean(text))
	f.add("digest", "%s", render.Clean(c.GetImage().GetDigest()))
	f.add("entrypoint", "%s", commandLine(&volleyv1.JobSpec{Command: c.GetEntrypoint()}))
	for _, m := range c.GetMounts() {
		text := cmp.Or(m.GetSource(), "memory") + " at " + m.GetTarget()
		if m.GetSizeBytes() > 0 {
			text += ", up to " + render.Bytes(m.GetSizeBytes())
		}
		if m.GetReadOnly() {
			text += ", read-only"
		}
		f.add("mount", "%s", render.Clean(text))
	}
}

// printContainer says what the image of a job was resolved to, if it has one.
func printContainer(w io.Writer, style render.Style, spec *volleyv1.JobSpec) {
	if spec.GetContainer() == nil {
		return
	}
	f := facts{style: style}
	addContainerFacts(&f, spec.GetContainer())
	f.add("command", "%s", commandLine(spec))
	fmt.Fprint(w, f.String())
}
