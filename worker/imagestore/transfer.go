// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// parallelLayers is how many layers are downloaded at once, as in Docker.
	parallelLayers = 3
	// maxCopies is how often peers are tried before the node pulls.
	maxCopies = 3
	// maxBlobReads is how often a layer is read from the coordinator.
	maxBlobReads = 4
)

// progress is told how a transfer goes. It is called concurrently.
type progress interface {
	// begin starts a state at 0 bytes. failed ended the last try, or is nil.
	begin(state volleyv1.NodeImageState, totalBytes int64, failed error)
	// advance adds bytes, or takes back those of a broken try.
	advance(bytes int64)
}

// transfer gets one image into the directory rootDir of dir.
type transfer struct {
	options  *Options
	space    *space
	progress progress
	request  request
	variant  *volleyv1.ImageVariant
	dir      string
}

// run returns the space that the image takes, in bytes.
func (t *transfer) run(ctx context.Context) (int64, error) {
	var failed error
	for try := 0; t.options.Locate != nil && try < maxCopies; try++ {
		size, err := t.copyFromPeer(ctx, failed)
		if errors.Is(err, errNoPeer) {
			break
		}
		if err == nil || isDiskFull(err) || ctx.Err() != nil {
			return size, err
		}
		failed = fmt.Errorf("copy from another worker: %w", err)
		t.options.Logger.Warn("copying an image has failed", "image", t.request.image.GetName(), "error", err)
		if err := os.RemoveAll(filepath.Join(t.dir, rootDir)); err != nil {
			return 0, err
		}
	}
	return t.pull(ctx, failed)
}

var errNoPeer = errors.New("no peer has the image")

// copyFromPeer reads what export writes.
func (t *transfer) copyFromPeer(ctx context.Context, failed error) (int64, error) {
	t.progress.begin(volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING, 0, failed)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	id := imagespec.ID(t.variant)
	body, size, err := t.options.Locate(ctx, id, failed)
	if err != nil {
		return 0, err
	}
	if body == nil {
		return 0, errNoPeer
	}
	body = t.watch(ctx, cancel, body)
	defer body.Close()
	t.progress.begin(volleyv1.NodeImageState_NODE_IMAGE_STATE_COPYING, size, failed)
	files, err := newTree(filepath.Join(t.dir, rootDir), t.space.reserve)
	if err != nil {
		return 0, err
	}
	defer files.close()
	r, sum := bufio.NewReaderSize(&meter{r: body, progress: t.progress}, 256<<10), sha256.New()
	if err := files.applyLayer(ctx, io.TeeReader(r, sum)); err != nil {
		return 0, err
	}
	sum.Write([]byte(id))
	want := make([]byte, sha256.Size)
	if _, err := io.ReadFull(r, want); err != nil {
		return 0, fmt.Errorf("the archive is cut off: %w", err)
	}
	if !bytes.Equal(want, sum.Sum(nil)) {
		return 0, errors.New("the archive has a wrong checksum")
	}
	return files.finish()
}

// export writes the files of an image as a tar archive. After its end marker comes
// the SHA-256 of the archive and the id: an archive that is cut off between two
// files looks complete, and the digests of the layers say nothing of it.
func export(ctx context.Context, id, root string, w io.Writer) error {
	sum := sha256.New()
	if err := image.Pack(ctx, root, io.MultiWriter(w, sum)); err != nil {
		return err
	}
	sum.Write([]byte(id))
	_, err := w.Write(sum.Sum(nil))
	return err
}

// watch ends the reading of body when it stalls or ctx ends, even if body knows no context.
func (t *transfer) watch(ctx context.Context, cancel context.CancelCauseFunc, body io.ReadCloser) io.ReadCloser {
	closer := closeFunc(sync.OnceValue(body.Close))
	context.AfterFunc(ctx, func() { _ = closer.Close() })
	return image.WatchStall(ctx, cancel, struct {
		io.Reader
		io.Closer
	}{body, closer}, image.StallTimeout)
}

type closeFunc func() error

func (f closeFunc) Close() error { return f() }

// pull downloads layers side by side, and unpacks each when those below it are unpacked.
func (t *transfer) pull(ctx context.Context, failed error) (int64, error) {
	// A layer may occur several times. Its file is named by the position of the last.
	layers, last := t.variant.GetLayers(), map[string]int{}
	downloaded := map[string]chan struct{}{}
	queue := make(chan *volleyv1.ImageLayer, len(layers))
	var total int64
	for i, layer := range layers {
		if last[layer.GetDigest()] = i; downloaded[layer.GetDigest()] == nil {
			downloaded[layer.GetDigest()] = make(chan struct{})
			queue <- layer
			total += layer.GetSize()
		}
	}
	close(queue)
	fileOf := func(layer *volleyv1.ImageLayer) string {
		return filepath.Join(t.dir, "layer-"+strconv.Itoa(last[layer.GetDigest()]))
	}
	t.progress.begin(volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING, total, failed)
	files, err := newTree(filepath.Join(t.dir, rootDir), t.space.reserve)
	if err != nil {
		return 0, err
	}
	defer files.close()

	var downloads sync.WaitGroup
	defer downloads.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for range parallelLayers {
		downloads.Go(func() {
			for layer := range queue {
				if err := t.download(ctx, layer, fileOf(layer)); err != nil {
					cancel(layerError(layer, err))
					return
				}
				close(downloaded[layer.GetDigest()])
			}
		})
	}
	for i, layer := range layers {
		select {
		case <-downloaded[layer.GetDigest()]:
			if err := unpack(ctx, files, fileOf(layer)); err != nil {
				cancel(layerError(layer, err))
			}
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		if last[layer.GetDigest()] == i {
			os.Remove(fileOf(layer))
		}
	}
	return files.finish()
}

func layerError(layer *volleyv1.ImageLayer, err error) error {
	return fmt.Errorf("layer %s: %w", imagespec.ShortDigest(layer.GetDigest()), err)
}

func unpack(ctx context.Context, files *tree, file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := image.Decompress(f)
	if err != nil {
		return err
	}
	defer r.Close()
	if err = files.applyLayer(ctx, r); errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("it is no complete tar archive")
	}
	return err
}

// download writes a layer to a file, and has checked its digest when it returns.
func (t *transfer) download(ctx context.Context, layer *volleyv1.ImageLayer, file string) error {
	if repository := t.request.image.GetRepository(); repository != "" {
		body, err := image.OpenLayer(ctx, repository, t.request.login, layer)
		if err != nil {
			return err
		}
		return t.save(ctx, body, file)
	}
	if t.options.OpenBlob == nil {
		return errors.New("this worker cannot read files of the coordinator")
	}
	for try := 1; ; try++ {
		opened, err := t.downloadBlob(ctx, layer, file)
		if err == nil || !opened || try == maxBlobReads || isDiskFull(err) || errors.Is(err, image.ErrWrongDigest) {
			return err
		}
		select {
		case <-time.After(time.Duration(try*try) * 250 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (t *transfer) downloadBlob(ctx context.Context, layer *volleyv1.ImageLayer, file string) (opened bool, err error) {
	sum, err := imagespec.ParseDigest(layer.GetDigest())
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	body, err := t.options.OpenBlob(ctx, sum)
	if err != nil {
		return false, fmt.Errorf("from the coordinator: %w", err)
	}
	if err := t.save(ctx, image.Verify(t.watch(ctx, cancel, body), layer), file); err != nil {
		return true, fmt.Errorf("from the coordinator: %w", err)
	}
	return true, nil
}

// save writes body to a file, and closes it.
func (t *transfer) save(ctx context.Context, body io.ReadCloser, file string) error {
	defer body.Close()
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close() // closed with a check below
	m := &meter{r: body, progress: t.progress}
	if err := copyContent(ctx, reservingWriter{f, t.space}, m, make([]byte, 256<<10)); err != nil {
		t.progress.advance(-m.bytes)
		return err
	}
	return f.Close()
}

// meter reports what is read.
type meter struct {
	r        io.Reader
	progress progress
	bytes    int64
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.r.Read(p)
	m.bytes += int64(n)
	m.progress.advance(int64(n))
	return n, err
}

type reservingWriter struct {
	w     io.Writer
	space *space
}

func (w reservingWriter) Write(p []byte) (int, error) {
	if err := w.space.reserve(int64(len(p))); err != nil {
		return 0, err
	}
	return w.w.Write(p)
}
