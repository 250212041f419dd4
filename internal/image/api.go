// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"errors"
	"io"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Resolve describes an image in a registry.
func Resolve(ctx context.Context, image string) (*volleyv1.Image, error) {
	return nil, errors.ErrUnsupported
}

// Local is an image in a file or directory.
type Local struct {
	Image *volleyv1.Image
	Tags  []string
}

// Open describes an image in a file or directory.
func Open(ctx context.Context, path, cacheDir string) (*Local, error) {
	return nil, errors.ErrUnsupported
}

// OpenLayer reads a layer.
func (l *Local) OpenLayer(digest string) (io.ReadCloser, error) { return nil, errors.ErrUnsupported }

// Close releases the file.
func (l *Local) Close() error { return nil }

// Login returns this user's login.
func Login(repository string) (string, error) { return "", errors.ErrUnsupported }
