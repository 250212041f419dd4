// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/hostcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// The kinds of a store's entries in the host's cache.
	kindFiles, kindArchives = hostcache.KindFiles, "archives"
	// retryCacheAfter is how long no file is added to a cache that has refused one.
	retryCacheAfter = time.Minute
)

var errNotKept = errors.New("the cache does not take the input")

// lastingFiles is the part of a Store that lies in the host's cache, where other workers use it too.
type lastingFiles struct {
	cache *hostcache.Cache
	log   *slog.Logger

	mu        sync.Mutex
	held      map[string]heldContent // by the name in the store
	refusedAt time.Time
}

type heldContent struct {
	path    string
	release func()
}

// pathOf is empty for content that is not held. l may be nil.
func (l *lastingFiles) pathOf(name string) string {
	if l == nil {
		return ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.held[name].path
}

// release lets content be evicted. l may be nil.
func (l *lastingFiles) release(name string) {
	if l != nil {
		l.replaceHold(name, heldContent{})
	}
}

func (l *lastingFiles) replaceHold(name string, with heldContent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if old, ok := l.held[name]; ok {
		old.release()
		delete(l.held, name)
	}
	if with.path != "" {
		l.held[name] = with
	}
}

// provide returns the path of an input's content, which stays until release. The error is errNotKept if the cache's
// disk is at fault. Calls for one name must not overlap.
func (l *lastingFiles) provide(ctx context.Context, in *volleyv1.Input, name string, source Source) (string, error) {
	if path := l.pathOf(name); path != "" && checkContent(in, path) {
		return path, nil
	}
	hold := l.holdFile
	if in.GetArchive() {
		hold = l.holdArchive
	}
	content, err := hold(ctx, in, name, source)
	l.replaceHold(name, content)
	if _, isOfDisk := errors.AsType[syscall.Errno](err); isOfDisk {
		l.log.Warn("the cache does not take an input, which will travel again with the next run", "cache", l.cache.Dir(), "input", in.GetPath(), "error", err)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.refusedAt, err = time.Now(), errNotKept
	}
	return content.path, err
}

func (l *lastingFiles) holdArchive(ctx context.Context, in *volleyv1.Input, name string, source Source) (heldContent, error) {
	key, _, _ := strings.Cut(name, ".") // without the boot ID
	e, err := l.cache.AcquireData(ctx, kindArchives, key, in.GetSize(), func(path string) error { return downloadArchive(ctx, in, path, source) })
	if err != nil {
		return heldContent{}, err
	}
	return heldContent{e.Path, e.Release}, nil
}

func (l *lastingFiles) holdFile(ctx context.Context, in *volleyv1.Input, name string, source Source) (heldContent, error) {
	if err := l.cache.Hold(ctx, kindFiles, name); err != nil {
		return heldContent{}, err
	}
	file := heldContent{l.cache.Path(kindFiles, name), func() { l.cache.Release(kindFiles, name) }}
	if checkContent(in, file.path) {
		return file, nil
	}
	if err := l.addFile(ctx, in, file.path, source); err != nil {
		file.release()
		return heldContent{}, err
	}
	return file, nil
}

func (l *lastingFiles) addFile(ctx context.Context, in *volleyv1.Input, path string, source Source) error {
	if source == nil {
		return errNotStored
	}
	l.mu.Lock()
	refusedAt := l.refusedAt
	l.mu.Unlock()
	if time.Since(refusedAt) < retryCacheAfter {
		return errNotKept
	}
	if err := l.cache.MakeRoom(ctx, max(in.GetSize(), 1)); err != nil {
		return err
	}
	return l.cache.RetryAfterEviction(ctx, func() error { return fetchFile(ctx, in, path, source) })
}
