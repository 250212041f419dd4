// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"context"
	"errors"
	"io"
	"log/slog"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Errors of Remove and Export.
var (
	ErrNotFound = errors.New("the node does not have the image")
	ErrInUse    = errors.New("the image is in use")
)

// Locator finds a peer that has an image.
type Locator func(ctx context.Context, id string, failed error) (io.ReadCloser, int64, error)

// Options configure a Store.
type Options struct {
	Dir          string
	MaxBytes     int64 // 0: a fifth of the disk
	MinFreeBytes int64 // what an image has to leave free on the disk
	Logger       *slog.Logger
	OpenBlob     func(ctx context.Context, digest []byte) (io.ReadCloser, error)
	Locate       Locator
	OnChange     func()
}

// Store keeps images.
type Store struct{}

// Image is held until Release.
type Image struct {
	Root    string
	Variant *volleyv1.ImageVariant
}

// Release ends the hold.
func (i *Image) Release() {}

// Open opens a store.
func Open(o Options) (*Store, error) { return &Store{}, nil }

// Close ends all transfers.
func (s *Store) Close() {}

// Acquire holds an image. A failure is remembered for callers with the same img pointer: pass that of the job's spec.
func (s *Store) Acquire(ctx context.Context, img *volleyv1.Image, login string) (*Image, error) {
	return nil, errors.ErrUnsupported
}

// Status lists the images.
func (s *Store) Status() *volleyv1.NodeImages { return &volleyv1.NodeImages{} }

// Remove deletes an image.
func (s *Store) Remove(id string) error { return ErrNotFound }

// Export writes an image for a peer.
func (s *Store) Export(ctx context.Context, id string, w io.Writer) error { return ErrNotFound }
