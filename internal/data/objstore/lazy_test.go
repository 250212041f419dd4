// SPDX-License-Identifier: Apache-2.0

package objstore_test

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
)

//test:system
func TestLazyStoreWorksOnceItOpens(t *testing.T) {
	t.Parallel()
	objstoretest.Run(t, func(t *testing.T) objstore.Store {
		dir := t.TempDir() + "/mounted-later"
		s := objstore.OpenLazily(func(context.Context) (objstore.Store, error) { return objstore.OpenDir(dir) })
		if err := s.Delete(t.Context(), "key"); !errors.Is(err, objstore.ErrNoBucket) {
			t.Errorf("without its directory: %v", err)
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		return s
	})
}
