// SPDX-License-Identifier: Apache-2.0

package image

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ErrWrongDigest means that content is not what its digest promises.
var ErrWrongDigest = errors.New("wrong digest")

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return imagespec.FormatDigest(sum[:])
}

func checkDigest(got, want string) error {
	if got != want {
		return fmt.Errorf("%w: the content has %s, not %s", ErrWrongDigest, imagespec.ShortDigest(got), imagespec.ShortDigest(want))
	}
	return nil
}

// Verify returns a reader that fails with ErrWrongDigest, in place of giving its
// last bytes, unless r has the size and digest of the layer.
func Verify(r io.ReadCloser, layer *volleyv1.ImageLayer) io.ReadCloser {
	return &verifier{ReadCloser: r, layer: layer, hash: sha256.New()}
}

type verifier struct {
	io.ReadCloser
	layer *volleyv1.ImageLayer
	hash  hash.Hash
	done  int64
	err   error
}

func (v *verifier) Read(p []byte) (int, error) {
	if v.err != nil {
		return 0, v.err
	}
	n, err := v.ReadCloser.Read(p)
	v.hash.Write(p[:n])
	v.done += int64(n)
	switch size := v.layer.GetSize(); {
	case v.done > size:
		v.err = fmt.Errorf("%w: the content is longer than %d bytes", ErrWrongDigest, size)
	case v.done < size && errors.Is(err, io.EOF):
		v.err = fmt.Errorf("%w: the content has %d bytes, not %d", ErrWrongDigest, v.done, size)
	case v.done == size:
		v.err = checkDigest(imagespec.FormatDigest(v.hash.Sum(nil)), v.layer.GetDigest())
	}
	if v.err != nil {
		return 0, v.err
	}
	return n, err
}
