// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type announceKey struct{}

// WithPauseNote returns a context in which Resolve calls announce before the first pause that any registry asks for.
func WithPauseNote(ctx context.Context, announce func(note string)) context.Context {
	var once sync.Once
	return context.WithValue(ctx, announceKey{}, func(note string) { once.Do(func() { announce(note) }) })
}

// Resolve describes an image in a registry, for all Linux platforms that it has.
// It uses this user's logins.
func Resolve(ctx context.Context, image string) (*volleyv1.Image, error) {
	var c cache
	if dir, err := os.UserCacheDir(); err == nil {
		c = newCache(filepath.Join(dir, "volley"))
	}
	// A user waits for this.
	pauses := []time.Duration{200 * time.Millisecond, time.Second}
	announce, _ := ctx.Value(announceKey{}).(func(string))
	return resolve(ctx, network{transport: http.DefaultTransport, stallTimeout: StallTimeout, pauses: pauses, patience: time.Minute, announce: announce}, c, image)
}

// descriptionCache has what was last found out about a name.
type descriptionCache interface {
	get(key string) *description
	put(key string, d *description)
}

func resolve(ctx context.Context, n network, c descriptionCache, image string) (*volleyv1.Image, error) {
	ref, err := parseName(image)
	if err != nil {
		return nil, err
	}
	img, err := resolveReference(ctx, n, c, ref)
	if err == nil {
		img.Name = image
		err = imagespec.Validate(img)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", image, err)
	}
	return img, nil
}

func resolveReference(ctx context.Context, n network, c descriptionCache, ref name.Reference) (*volleyv1.Image, error) {
	r, err := connect(ctx, n, ref.Context().Name(), "")
	if err != nil {
		return nil, err
	}
	path := "manifests/" + ref.Identifier()
	if r.guard.loopback {
		c = cache("") // nothing to save
	}
	// Docker Hub counts the GET of each platform's manifest towards its rate
	// limit, and no HEAD (docs.docker.com/docker-hub/usage/pulls, 2026).
	if known := c.get(ref.Name()); known != nil {
		if resp, err := r.request(ctx, http.MethodHead, path, ""); err == nil {
			_ = resp.Body.Close() // empty
			if resp.Header.Get("Docker-Content-Digest") == known.Version {
				return known.Image, nil
			}
		}
	}
	data, err := r.get(ctx, path)
	_, isTag := ref.(name.Tag)
	if errors.Is(err, fs.ErrNotExist) && isTag {
		return nil, fmt.Errorf("%s has no tag %s of %s", loginHost(r.repo), ref.Identifier(), r.repo.RepositoryStr())
	}
	if err == nil && !isTag {
		err = checkDigest(digestOf(data), ref.Identifier())
	}
	if err != nil {
		return nil, err
	}
	img := &volleyv1.Image{Name: ref.Name(), Digest: digestOf(data), Repository: r.repo.Name()}
	if img.Variants, err = readVariants(ctx, r, data); err != nil {
		return nil, err
	}
	c.put(ref.Name(), &description{Version: img.GetDigest(), Image: img})
	return img, nil
}
