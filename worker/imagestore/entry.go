// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"context"
	"time"

	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// progressInterval is the least time between two calls of OnChange for bytes alone.
	progressInterval = time.Second
	// maxErrorBytes bounds NodeImage.error.
	maxErrorBytes = 1000
)

// request is what a caller of Acquire has asked for. The pointer stands for its job.
type request struct {
	image *volleyv1.Image
	login string
}

// entry is an image that is ready, on its way, or has failed. Store.mu guards its fields.
type entry struct {
	store        *Store
	id           string
	name, digest string
	state        volleyv1.NodeImageState
	// holds counts Images, exports, and callers that wait for the transfer.
	holds int

	// Of a ready image.
	diskBytes int64
	usedAt    time.Time

	// Of a transfer. done is closed when the image is ready or has failed.
	request               request
	cancel                context.CancelFunc
	done                  chan struct{}
	wantedAt, notifiedAt  time.Time
	doneBytes, totalBytes int64
	// err is why it has failed, at failedAt, or why the last copy has.
	err      error
	failedAt time.Time
}

func (e *entry) ready() bool { return e.state == volleyv1.NodeImageState_NODE_IMAGE_STATE_READY }

func (e *entry) failed() bool { return e.state == volleyv1.NodeImageState_NODE_IMAGE_STATE_FAILED }

func (e *entry) status() *volleyv1.NodeImage {
	n := &volleyv1.NodeImage{Id: e.id, Name: e.name, Digest: e.digest, State: e.state}
	if e.ready() {
		n.DiskBytes, n.UsedAt, n.InUse = e.diskBytes, e.usedAt.UnixMilli(), e.holds > 0
		return n
	}
	n.WantedAt, n.DoneBytes, n.TotalBytes = e.wantedAt.UnixMilli(), e.doneBytes, e.totalBytes
	if e.totalBytes > 0 {
		// The total of a copy is the space on the peer's disk, which its archive may exceed.
		n.DoneBytes = min(e.doneBytes, e.totalBytes)
	}
	if e.err != nil {
		n.Error = text.Valid(text.Clip(e.err.Error(), maxErrorBytes))
	}
	return n
}

func (e *entry) begin(state volleyv1.NodeImageState, totalBytes int64, failed error) {
	e.store.mu.Lock()
	e.state, e.doneBytes, e.totalBytes, e.err, e.notifiedAt = state, 0, totalBytes, failed, time.Now()
	e.store.mu.Unlock()
	e.store.options.OnChange()
}

func (e *entry) advance(bytes int64) {
	e.store.mu.Lock()
	e.doneBytes += bytes
	notify := time.Since(e.notifiedAt) >= progressInterval || bytes > 0 && e.doneBytes == e.totalBytes
	if notify {
		e.notifiedAt = time.Now()
	}
	e.store.mu.Unlock()
	if notify {
		e.store.options.OnChange()
	}
}
