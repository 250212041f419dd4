// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/builtin"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxLoadedImageBytes bounds the description of a loaded image, so that a list of all fits into a response.
	maxLoadedImageBytes = 48 << 10
	// maxLoginBytes bounds PullImageRequest.login, which is sent to every node.
	maxLoginBytes = 64 << 10
)

// imageService manages the container images of the cluster.
type imageService struct {
	volleyv1.UnimplementedImageServiceServer

	engine Engine
	blobs  *BlobService
	nodes  *dispatch.Images
}

// ListImages implements ImageService.
func (s *imageService) ListImages(ctx context.Context, req *volleyv1.ListImagesRequest) (*volleyv1.ListImagesResponse, error) {
	out := &volleyv1.ListImagesResponse{}
	if err := s.engine.View(ctx, func(st *state.State) { out.Loaded = st.LoadedImages() }); err != nil {
		return nil, request.ToStatus(err)
	}
	if !req.GetLoadedOnly() {
		out.Nodes = s.nodes.Nodes()
	}
	return out, nil
}

// PullImage implements ImageService.
func (s *imageService) PullImage(ctx context.Context, req *volleyv1.PullImageRequest) (*volleyv1.PullImageResponse, error) {
	if n := len(req.GetLogin()); n > maxLoginBytes {
		return nil, request.Invalid("login has %d bytes, at most %d are allowed", n, maxLoginBytes)
	}
	img, err := s.checkImage(ctx, req.GetImage())
	if err != nil {
		return nil, err
	}
	able := map[uint32]bool{}
	if err := s.engine.View(ctx, func(st *state.State) {
		pool := st.Pools().Get(cmp.Or(req.GetPool(), builtin.Pool))
		for _, node := range s.nodes.Nodes() {
			w := st.WorkerByNode(node.GetNodeId())
			if w == nil || !pool.Has(w) {
				continue
			}
			support := w.Hello.GetImages()
			able[w.Num] = support != nil && support.GetRefusal() == "" && imagespec.Variant(img, w.Hello.GetPlatform()) != nil
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.PullImageResponse{NodeIds: s.nodes.Pull(&volleyv1.ImagePull{Image: img, Login: req.GetLogin()}, able)}, nil
}

// LoadImage implements ImageService.
func (s *imageService) LoadImage(ctx context.Context, req *volleyv1.LoadImageRequest) (*volleyv1.LoadImageResponse, error) {
	img, err := s.checkImage(ctx, req.GetImage())
	if err != nil {
		return nil, err
	}
	if n := proto.Size(img); n > maxLoadedImageBytes {
		return nil, request.Invalid("image: its list of layers and its configuration have %d bytes, at most %d are allowed", n, maxLoadedImageBytes)
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_ImagePut{ImagePut: img}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.LoadImageResponse{}, nil
}

// checkImage returns an image without unknown fields, which must not reach the journal. If its layers are
// blobs, a majority of the coordinators has them afterwards.
func (s *imageService) checkImage(ctx context.Context, given *volleyv1.Image) (*volleyv1.Image, error) {
	if err := imagespec.Validate(given); err != nil {
		return nil, request.Invalid("image.%v", err)
	}
	img := &volleyv1.Image{}
	data, err := proto.Marshal(given)
	if err == nil {
		err = proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, img)
	}
	if err != nil {
		return nil, request.Invalid("image: %v", err)
	}
	digests := layerBlobs(img)
	for _, digest := range digests {
		if err := s.blobs.checkStored(ctx, nil, digest, "image "+request.Clip(img.GetName())); err != nil {
			return nil, err
		}
	}
	if s.blobs.peers != nil && len(digests) > 0 {
		err = s.blobs.peers.Replicate(ctx, digests)
	}
	return img, request.ToStatus(err)
}

// RemoveImage implements ImageService.
func (s *imageService) RemoveImage(ctx context.Context, req *volleyv1.RemoveImageRequest) (*volleyv1.RemoveImageResponse, error) {
	if req.GetImage() == "" {
		return nil, request.Invalid("image is empty: want a name, or the beginning of a digest")
	}
	all, err := s.ListImages(ctx, &volleyv1.ListImagesRequest{})
	if err != nil {
		return nil, err
	}
	selected, err := imagespec.Select(req.GetImage(), all)
	if err != nil {
		return nil, request.Invalid("image: %v", err)
	}
	var user string
	if err := s.engine.View(ctx, func(st *state.State) { user = jobUsingImage(st, req.GetImage(), selected) }); err != nil {
		return nil, request.ToStatus(err)
	}
	switch {
	case user != "":
		return nil, status.Errorf(codes.FailedPrecondition, "job %s uses the image %s and has not ended: wait for it, or cancel it", user, request.Clip(req.GetImage()))
	case len(selected.IDs) == 0:
		return nil, status.Errorf(codes.NotFound, "the image %s is not loaded, and no connected node has it", request.Clip(req.GetImage()))
	}
	for i, name := range selected.Loaded {
		if i == len(selected.Loaded)-1 {
			ctx = engine.WithResponse(ctx, &volleyv1.RemoveImageResponse{WasLoaded: true})
		}
		if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_ImageDelete{ImageDelete: &journalv1.ImageDelete{Name: name}}}); err != nil {
			return nil, request.ToStatus(err)
		}
	}
	return &volleyv1.RemoveImageResponse{NodeIds: s.nodes.Remove(selected.IDs), WasLoaded: len(selected.Loaded) > 0}, nil
}

// jobUsingImage returns the id of an unfinished job whose image has the name or the selected files, or "".
func jobUsingImage(st *state.State, name string, selected imagespec.Selection) string {
	for _, id := range st.JobIDs() {
		j := st.Job(id)
		img := j.Spec.GetContainer().GetImage()
		if img != nil && !j.Terminal() && (img.GetName() == name || slices.ContainsFunc(imagespec.IDs(img), func(id string) bool { return selected.IDs[id] })) {
			return j.IDString()
		}
	}
	return ""
}
