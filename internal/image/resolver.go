// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// resolveTimeout is below the 30 s after which AWS's SDK for Java repeats a request, which would make a second job.
	resolveTimeout = 15 * time.Second
	// answerLifetime is short, since people push a tag and submit again.
	answerLifetime = 5 * time.Second
	// The product of these two bounds the memory of a Resolver.
	maxAnswers     = 128
	maxAnswerBytes = 512 << 10
	// maxLookups bounds the registries that are asked at a time.
	maxLookups = 16
)

// Resolver resolves images for a server, on behalf of others and with this user's logins. It reads no image from
// a file, and writes no cache to the disk. The zero Resolver is ready.
type Resolver struct {
	lookups singleflight.Group

	setUp  sync.Once
	slots  chan struct{}
	public http.RoundTripper

	mu      sync.Mutex
	answers map[string]registryAnswer
}

// registryAnswer is what a registry said last about a name.
type registryAnswer struct {
	image *volleyv1.Image // nil with an error
	err   error
	at    time.Time
}

// Resolve describes an image of a registry. The result is shared, and must not be written to. If the registry
// cannot be reached, it is the one that the name had last. Without anyAddress it connects only to public
// addresses, unless the registry is listed in PrivateVariable or PlainHTTPVariable.
func (r *Resolver) Resolve(ctx context.Context, image string, anyAddress bool) (*volleyv1.Image, error) {
	if IsPath(image) {
		return nil, fmt.Errorf("%.100q is a file or directory: store it with `volley image load`, and use its tag", image)
	}
	full, err := Canonical(image)
	if err != nil {
		return nil, err
	}
	registry, _, _ := strings.Cut(full, "/")
	anyAddress = anyAddress || isListed(PrivateVariable, registry) || isListed(PlainHTTPVariable, registry)
	key := fmt.Sprint(anyAddress, " ", image)
	if a, fresh := r.lastAnswer(key); fresh {
		return a.image, a.err
	}
	select {
	case result := <-r.lookups.DoChan(key, func() (any, error) { return r.lookUp(context.WithoutCancel(ctx), key, image, anyAddress) }):
		img, _ := result.Val.(*volleyv1.Image)
		return img, result.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *Resolver) lastAnswer(key string) (_ registryAnswer, fresh bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, ok := r.answers[key]
	return a, ok && time.Since(a.at) < answerLifetime
}

// lookUp asks the registry for all callers that wait, and keeps the answer.
func (r *Resolver) lookUp(ctx context.Context, key, image string, anyAddress bool) (img *volleyv1.Image, err error) {
	last, fresh := r.lastAnswer(key)
	if fresh {
		return last.image, last.err
	}
	r.setUp.Do(func() { r.slots, r.public = make(chan struct{}, maxLookups), newPublicTransport() })
	n := network{transport: r.public, stallTimeout: StallTimeout, pauses: []time.Duration{200 * time.Millisecond, time.Second}, patience: resolveTimeout - 2*time.Second}
	if anyAddress {
		n.transport = http.DefaultTransport
	}
	ctx, cancel := context.WithTimeoutCause(ctx, resolveTimeout, &unreachableError{fmt.Errorf("the registry has not answered within %v", resolveTimeout)})
	defer cancel()
	select {
	case r.slots <- struct{}{}:
		img, err = resolve(ctx, n, knownImage{last.image}, image)
		<-r.slots
	case <-ctx.Done():
		err = fmt.Errorf("%s: %w", image, context.Cause(ctx))
	}
	if size := proto.Size(img); size > maxAnswerBytes {
		img, err = nil, fmt.Errorf("%s: its layers and configuration take %d bytes to describe, at most %d are allowed", image, size, maxAnswerBytes)
	}
	if errors.Is(err, ErrUnreachable) && last.image != nil {
		img, err = last.image, nil // workers probably have it
	}
	r.cacheAnswer(key, registryAnswer{image: img, err: err, at: time.Now()})
	return img, err
}

// cacheAnswer makes room by forgetting the oldest answer.
func (r *Resolver) cacheAnswer(key string, a registryAnswer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.answers == nil {
		r.answers = map[string]registryAnswer{}
	}
	if r.answers[key] = a; len(r.answers) <= maxAnswers {
		return
	}
	oldest := key
	for other, b := range r.answers {
		if b.at.Before(r.answers[oldest].at) {
			oldest = other
		}
	}
	delete(r.answers, oldest)
}

// knownImage is a descriptionCache with at most the one image that is asked for.
type knownImage struct{ image *volleyv1.Image }

func (k knownImage) get(string) *description {
	if k.image == nil {
		return nil
	}
	return &description{Version: k.image.GetDigest(), Image: proto.CloneOf(k.image)}
}

func (knownImage) put(string, *description) {}
