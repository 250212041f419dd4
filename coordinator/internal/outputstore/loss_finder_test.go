// SPDX-License-Identifier: Apache-2.0

package outputstore

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/internal/data/objstore"
)

func TestFindMissing(t *testing.T) {
	t.Parallel()
	s := storeOn(newDir(t), "c")
	mustPut(t, s, "0")
	for _, count := range []int{1, 3, maxSingleLookups + 1} {
		var digests [][]byte
		for i := range count {
			digests = append(digests, digestOf(strconv.Itoa(i)))
		}
		if missing, err := s.FindMissing(t.Context(), digests); len(missing) != count-1 || err != nil {
			t.Errorf("%d of %d are missing: %v", len(missing), count, err)
		}
	}
}

func TestHungStoreLosesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		blobs, err := blob.Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		f := &LossFinder{Blobs: blobs, Peers: func() []blob.Peer { return nil }, Objects: New(func(context.Context) (objstore.Store, string, error) {
			<-t.Context().Done()
			return nil, "", objstore.ErrNoBucket
		})}
		began := time.Now()
		for range 2 { // only the first waits
			if lost, err := f.FindLost(t.Context(), [][]byte{digestOf("a")}, time.Second); len(lost) > 0 || err == nil || time.Since(began) != time.Second {
				t.Errorf("%d are lost after %v: %v", len(lost), time.Since(began), err)
			}
		}
	})
}
