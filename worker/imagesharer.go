// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/imagestore"
	"github.com/volley-batch/volley/worker/peer"
)

const (
	// imageProgressEvery is how often a transfer is reported. The store says nothing of the last bytes before a stall.
	imageProgressEvery = time.Second
	// pullAloneAfter is how long a node waits without a coordinator before it pulls an image for itself. An
	// election is over much sooner.
	pullAloneAfter = 20 * time.Second
	// removeImageFor is how long the removal of an image is tried: a job that has just ended still holds it.
	removeImageFor = 3 * imageLinger
)

// sharedImages is what an imageSharer needs of an imagestore.Store.
type sharedImages interface {
	Acquire(ctx context.Context, img *volleyv1.Image, login string) (*imagestore.Image, error)
	Status() *volleyv1.NodeImages
	Remove(id string) error
	Export(ctx context.Context, id string, w io.Writer) error
}

// imageSharer reports the container images of this node to the coordinator, and gets, gives and removes them as
// it is told; see package imageshare. It is safe for concurrent use, and does not use the state lock.
type imageSharer struct {
	log   *slog.Logger
	peers *peerServer

	changed  atomic.Bool   // since the last report
	news     chan struct{} // wakes connector.writeLoop
	progress *time.Timer   // runs during a transfer

	ctx    context.Context // ends with close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	store sharedImages // nil with Config.Executor
	// aloneSince is when the last session ended; zero during one.
	aloneSince time.Time
	// asking has the images that wait for an answer, by id.
	asking map[string]chan *volleyv1.ImageSource
	// answered has the answers since the last report. That report must not say WAITING even if the copy has
	// failed already, or the coordinator would take it for one that has crossed its answer.
	answered map[string]*volleyv1.ImageSource
}

func newImageSharer(log *slog.Logger, peers *peerServer) *imageSharer {
	sh := &imageSharer{
		log: log, peers: peers, news: make(chan struct{}, 1), aloneSince: time.Now(),
		asking: map[string]chan *volleyv1.ImageSource{}, answered: map[string]*volleyv1.ImageSource{},
	}
	sh.ctx, sh.cancel = context.WithCancel(context.Background())
	sh.progress = time.AfterFunc(imageProgressEvery, sh.noteChange)
	sh.progress.Stop()
	return sh
}

func (sh *imageSharer) setStore(store sharedImages) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.store = store
}

func (sh *imageSharer) currentStore() sharedImages {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.store
}

// close ends the pulls and removals that the coordinator has asked for. There must be no session.
func (sh *imageSharer) close() {
	sh.cancel()
	sh.wg.Wait()
	sh.progress.Stop()
}

// noteChange has a report sent. It never blocks.
func (sh *imageSharer) noteChange() {
	sh.changed.Store(true)
	select {
	case sh.news <- struct{}{}:
	default:
	}
}

// connect begins a session, and returns its first report; nil: this worker has no images.
func (sh *imageSharer) connect() *volleyv1.NodeImages {
	sh.mu.Lock()
	sh.aloneSince = time.Time{}
	clear(sh.answered)
	sh.mu.Unlock()
	sh.changed.Store(true)
	return sh.takeReport()
}

func (sh *imageSharer) disconnect() {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.aloneSince = time.Now()
}

// takeReport returns ConnectRequest.images; nil: nothing is new.
func (sh *imageSharer) takeReport() *volleyv1.NodeImages {
	if !sh.changed.Swap(false) {
		return nil
	}
	store := sh.currentStore()
	if store == nil {
		return nil
	}
	report := store.Status()
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for _, img := range report.GetImages() {
		if img.GetState() == volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING {
			sh.refineWaiting(img)
		}
		if img.GetTotalBytes() > 0 && img.GetState() != volleyv1.NodeImageState_NODE_IMAGE_STATE_FAILED {
			sh.progress.Reset(imageProgressEvery)
		}
	}
	clear(sh.answered)
	return report
}

// refineWaiting leaves an image WAITING only if locate waits for the coordinator's answer now. Called under mu.
func (sh *imageSharer) refineWaiting(img *volleyv1.NodeImage) {
	answer := sh.answered[img.GetId()]
	switch {
	case answer != nil:
		img.State = volleyv1.NodeImageState_NODE_IMAGE_STATE_COPYING
		if answer.GetPeerAddr() == "" {
			img.State = volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING
		}
		sh.noteChange() // its true state follows
	case sh.asking[img.GetId()] == nil:
		// It is about to ask, or to follow the answer. Nobody is told to pull while a node copies.
		img.State = volleyv1.NodeImageState_NODE_IMAGE_STATE_COPYING
	}
}

// handle serves what a message of the coordinator says about images. It does not block.
func (sh *imageSharer) handle(m *volleyv1.ConnectResponse) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	store := sh.store
	if store == nil {
		return
	}
	for _, source := range m.GetImageSources() {
		if answer := sh.asking[source.GetId()]; answer != nil {
			answer <- source
			delete(sh.asking, source.GetId())
		}
		sh.answered[source.GetId()] = source
		sh.noteChange()
	}
	for _, p := range m.GetImagePulls() {
		sh.wg.Go(func() { sh.pull(store, p) })
	}
	for _, id := range m.GetRemoveImages() {
		sh.wg.Go(func() { sh.remove(store, id) })
	}
}

func (sh *imageSharer) pull(store sharedImages, p *volleyv1.ImagePull) {
	held, err := store.Acquire(sh.ctx, p.GetImage(), p.GetLogin())
	if err == nil {
		held.Release()
	} else if sh.ctx.Err() == nil {
		sh.log.Warn("cannot pull an image", "image", p.GetImage().GetName(), "error", err)
	}
}

func (sh *imageSharer) remove(store sharedImages, id string) {
	const retryEvery = 100 * time.Millisecond
	err := store.Remove(id)
	for began := time.Now(); errors.Is(err, imagestore.ErrInUse) && time.Since(began) < removeImageFor; err = store.Remove(id) {
		if clock.Sleep(sh.ctx, retryEvery) != nil {
			return
		}
	}
	if err != nil && !errors.Is(err, imagestore.ErrNotFound) {
		sh.log.Warn("cannot remove an image", "id", id, "error", err)
	}
}

// locate is the store's imagestore.Locator.
func (sh *imageSharer) locate(ctx context.Context, id string, _ error) (io.ReadCloser, int64, error) {
	if sh.peers.Server == nil {
		return nil, 0, nil
	}
	source, err := sh.ask(ctx, id)
	if source.GetPeerAddr() == "" {
		return nil, 0, err
	}
	archive, err := sh.peers.CopyImage(ctx, source)
	return archive, source.GetDiskBytes(), err
}

// ask blocks until the coordinator says where to get an image. It returns nil if there is no coordinator.
func (sh *imageSharer) ask(ctx context.Context, id string) (*volleyv1.ImageSource, error) {
	answer := make(chan *volleyv1.ImageSource, 1)
	sh.mu.Lock()
	sh.asking[id] = answer
	sh.mu.Unlock()
	defer func() {
		sh.mu.Lock()
		defer sh.mu.Unlock()
		if sh.asking[id] == answer {
			delete(sh.asking, id)
		}
	}()
	sh.noteChange()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for !sh.hasLostCoordinator() {
		select {
		case source := <-answer:
			return source, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-tick.C:
		}
	}
	return nil, nil
}

func (sh *imageSharer) hasLostCoordinator() bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return !sh.aloneSince.IsZero() && time.Since(sh.aloneSince) >= pullAloneAfter
}

// export is peer.Config.ExportImage.
func (sh *imageSharer) export(ctx context.Context, id string, w io.Writer) error {
	store := sh.currentStore()
	if store == nil {
		return peer.ErrNoImage
	}
	err := store.Export(ctx, id, w)
	if errors.Is(err, imagestore.ErrNotFound) {
		return peer.ErrNoImage
	}
	return err
}
