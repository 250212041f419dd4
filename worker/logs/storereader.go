// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
)

// maxOpenStores bounds the stores whose indexes a StoreReader caches.
const maxOpenStores = 16

// StoreReader answers log requests from the output that workers have uploaded, in a process that is no worker.
// It is safe for concurrent use.
type StoreReader struct {
	// OpenStore, if set, opens the store of all workers, in place of the directories that they name.
	OpenStore func(context.Context) (objstore.Store, error)

	mu      sync.Mutex
	sources map[storeKey]*Source
}

type storeKey struct{ cluster, dir string }

// ReadLog implements api.StoredLogs.
func (sr *StoreReader) ReadLog(ctx context.Context, cluster, dir string, r *volleyv1.LogRequest, send func([]byte) error) error {
	if sr.OpenStore != nil {
		dir = ""
	} else if dir == "" {
		return errors.ErrUnsupported
	}
	source, err := sr.sourceOf(ctx, storeKey{cluster, dir})
	if err != nil {
		return fmt.Errorf("on the coordinator: %w", err)
	}
	if err = source.answer(ctx, r, send); errors.Is(err, output.ErrNotFound) {
		return status.Error(codes.NotFound, err.Error())
	}
	return err
}

func (sr *StoreReader) sourceOf(ctx context.Context, key storeKey) (_ *Source, err error) {
	sr.mu.Lock()
	source := sr.sources[key]
	sr.mu.Unlock()
	if source != nil {
		return source, nil
	}
	var store objstore.Store // opened without the lock: a mount may hang
	if sr.OpenStore != nil {
		store, err = sr.OpenStore(ctx)
	} else {
		store, err = objstore.OpenDirAsIs(key.dir)
	}
	if err != nil {
		return nil, err
	}
	source = &Source{Archiver: &Archiver{}}
	source.Archiver.archive.Store(output.NewArchive(store, key.cluster))
	sr.mu.Lock()
	defer sr.mu.Unlock()
	if sr.sources == nil || len(sr.sources) >= maxOpenStores {
		sr.sources = map[storeKey]*Source{}
	}
	sr.sources[key] = source
	return source, nil
}
