// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// shutdownAtDelete is a store whose user begins to shut down after its first Delete.
type shutdownAtDelete struct {
	objstore.Store
	shutDown context.CancelFunc
}

func (s shutdownAtDelete) Delete(ctx context.Context, keys ...string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	defer s.shutDown()
	return s.Store.Delete(ctx, keys...)
}

func TestShutdownDuringDropLeavesNoManifest(t *testing.T) {
	t.Parallel()
	store := &memory{objects: map[string]stored{}}
	h := open(t, NewRepo(store), 1)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "model.pt"), []byte("weights"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Commit(t.Context(), dir, &checkpointv1.Note{}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if n, err := NewRepo(shutdownAtDelete{store, cancel}).Drop(ctx, h.name); n != 1 || err != nil {
		t.Errorf("dropped %d checkpoints: %v", n, err)
	}
	for o, err := range store.List(t.Context(), historiesPrefix) {
		t.Errorf("%s is left: %v", o.Key, err)
	}
}
