// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// OpenLayer reads a layer from a registry, as it is stored, until ctx ends. login
// is from Login, or empty for this user's. A broken transfer goes on where it was.
func OpenLayer(ctx context.Context, repository, login string, layer *volleyv1.ImageLayer) (io.ReadCloser, error) {
	pauses := []time.Duration{200 * time.Millisecond, time.Second, 4 * time.Second}
	return openLayer(ctx, network{transport: http.DefaultTransport, stallTimeout: StallTimeout, pauses: pauses, patience: 5 * time.Minute, onWorker: true}, repository, login, layer)
}

func openLayer(ctx context.Context, n network, repository, login string, layer *volleyv1.ImageLayer) (io.ReadCloser, error) {
	r, err := connect(ctx, n, repository, login)
	if err != nil {
		return nil, err
	}
	d := &download{ctx: ctx, registry: r, layer: layer}
	if err := r.retry(ctx, d.open); err != nil {
		return nil, err
	}
	return Verify(d, layer), nil
}

// download reads a blob with as many requests as it takes.
type download struct {
	ctx      context.Context
	registry *registry
	layer    *volleyv1.ImageLayer
	body     io.ReadCloser // nil between requests
	offset   int64
	// retries are those since the last byte came.
	retries retries
}

// open asks for the bytes from offset on.
func (d *download) open() error {
	byteRange := ""
	if d.offset > 0 {
		byteRange = fmt.Sprintf("%d-%d", d.offset, d.layer.GetSize()-1)
	}
	resp, err := d.registry.request(d.ctx, http.MethodGet, "blobs/"+d.layer.GetDigest(), byteRange)
	if err != nil {
		return err
	}
	// Registries need not support ranges (OCI distribution-spec 1.1, "Resumable Pull").
	if resp.StatusCode == http.StatusOK {
		if _, err := io.CopyN(io.Discard, resp.Body, d.offset); err != nil {
			_ = resp.Body.Close() // only read
			return err
		}
	}
	d.body = resp.Body
	return nil
}

func (d *download) Read(p []byte) (int, error) {
	for {
		n, err := d.readOnce(p)
		if n > 0 || err == nil {
			return n, nil
		}
		if d.offset >= d.layer.GetSize() || d.body != nil {
			return 0, io.EOF
		}
		if err := d.registry.pauseAfter(d.ctx, &d.retries, err); err != nil {
			return 0, fmt.Errorf("the download stopped after %d of %d bytes: %w", d.offset, d.layer.GetSize(), err)
		}
	}
}

// readOnce drops the body after a failure, and keeps it at its end.
func (d *download) readOnce(p []byte) (int, error) {
	if d.body == nil {
		if d.offset >= d.layer.GetSize() {
			return 0, io.EOF
		}
		if err := d.open(); err != nil {
			return 0, err
		}
	}
	n, err := d.body.Read(p)
	if d.offset += int64(n); n > 0 {
		d.retries = retries{}
	}
	if err != nil && !errors.Is(err, io.EOF) {
		_ = d.Close() // only read
	}
	return n, err
}

func (d *download) Close() error {
	body := d.body
	if body == nil {
		return nil
	}
	d.body = nil
	return body.Close()
}
