// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/worker/output"
)

// TestArchiverReadsBeforeRun: a request that comes before Run has begun gets the store's own answer.
func TestArchiverReadsBeforeRun(t *testing.T) {
	t.Parallel()
	store, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	cfg := ArchiverConfig{Store: store, ClusterID: func(context.Context) (string, error) { return "cluster", nil }}
	ref := output.Ref{Job: 1, Attempt: 1}
	for _, tt := range []struct {
		archiver *Archiver
		want     error
	}{
		{&Archiver{cfg: cfg}, output.ErrNotFound},
		{nil, errNoStore},
	} {
		if err := tt.archiver.read(t.Context(), "node", ref, output.Stdout, 0, io.Discard); !errors.Is(err, tt.want) {
			t.Errorf("got %v, want %v", err, tt.want)
		}
	}
}
