// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"sync"

	"github.com/gofrs/flock"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/builtin"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
	"github.com/volley-batch/volley/worker/imagestore"
)

const (
	// imagesLock is held with LocalImages, so that a command that needs a worker knows to wait.
	imagesLock = "images-lock"
	// localNode is the node id of LocalImages.
	localNode = "local"
)

// LocalImages does for the directory what the client's methods of the same names do for connected nodes. It is
// for a directory without a worker: starting one would also start the waiting tasks.
type LocalImages struct {
	client     *client.Client
	store      *imagestore.Store
	closeStore func() error
	lock       *flock.Flock
	pulls      sync.WaitGroup
}

// openLocalImages returns nil if a worker has the directory.
func openLocalImages(ctx context.Context, d directory, c *client.Client) (_ *LocalImages, err error) {
	l := &LocalImages{client: c, lock: flock.New(d.path(imagesLock), flock.SetPermissions(0o600))}
	if _, err := l.lock.TryLockContext(ctx, lockPollInterval); err != nil {
		return nil, err
	}
	if l.store, l.closeStore, err = worker.OpenImages(d.path("worker"), l.openBlob); err == nil {
		return l, nil
	}
	if errors.Is(err, worker.ErrInUse) {
		err = nil
	}
	return nil, errors.Join(err, l.lock.Close())
}

// areImagesOpen reports whether a process has LocalImages of the directory.
func areImagesOpen(d directory) bool {
	lock := flock.New(d.path(imagesLock), flock.SetFlag(os.O_RDONLY))
	defer lock.Close() //nolint:errcheck // only looked at
	free, err := lock.TryRLock()
	return err == nil && !free
}

func (l *LocalImages) openBlob(ctx context.Context, digest []byte) (io.ReadCloser, error) {
	r, w := io.Pipe()
	go func() { w.CloseWithError(l.client.ReadBlob(ctx, digest, w)) }() // ends with the blob, with ctx, or when r is closed
	return r, nil
}

// Close ends the pulls.
func (l *LocalImages) Close() error {
	err := l.closeStore()
	l.pulls.Wait()
	return errors.Join(err, l.lock.Close())
}

// Images lists the directory as a node.
func (l *LocalImages) Images(ctx context.Context) (*volleyv1.ListImagesResponse, error) {
	all, err := l.client.Images(ctx)
	if err != nil {
		return nil, err
	}
	all.Nodes = append(all.Nodes, &volleyv1.ImagesOfNode{NodeId: localNode, NodeName: "this machine", Images: l.store.Status()})
	return all, nil
}

// PullImage begins a pull that lasts until Close at most. Images shows how it goes.
func (l *LocalImages) PullImage(ctx context.Context, req *volleyv1.PullImageRequest) (nodeIDs []string, err error) {
	if cmp.Or(req.GetPool(), builtin.Pool) != builtin.Pool || imagespec.Variant(req.GetImage(), runtime.GOOS+"/"+runtime.GOARCH) == nil {
		return nil, nil
	}
	l.pulls.Go(func() {
		if held, err := l.store.Acquire(ctx, req.GetImage(), req.GetLogin()); err == nil {
			held.Release()
		}
	})
	return []string{localNode}, nil
}

// RemoveImage returns when the files are deleted.
func (l *LocalImages) RemoveImage(ctx context.Context, name string) (*volleyv1.RemoveImageResponse, error) {
	all, err := l.Images(ctx)
	if err != nil {
		return nil, err
	}
	selected, err := imagespec.Select(name, all)
	if err != nil {
		return nil, &client.Error{Kind: client.Invalid, Op: "remove image " + name, Msg: err.Error()}
	}
	// The coordinator knows which jobs use the image, but not that the directory has it.
	out, err := l.client.RemoveImage(ctx, name)
	if client.Kind(err) == client.NotFound && len(selected.IDs) > 0 {
		out, err = &volleyv1.RemoveImageResponse{}, nil
	}
	if err != nil {
		return nil, err
	}
	for id := range selected.IDs {
		switch err := l.store.Remove(id); {
		case err == nil:
			out.NodeIds = []string{localNode}
		case !errors.Is(err, imagestore.ErrNotFound):
			return nil, err
		}
	}
	return out, nil
}
