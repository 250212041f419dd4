// SPDX-License-Identifier: Apache-2.0

package objstoretest

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/objstore"
)

// collect returns a whole listing; if lagging, as it was when the previous one began.
func (f *Faulty) collect(ctx context.Context, prefix string, lagging bool) ([]objstore.Object, error) {
	f.mu.Lock()
	created, deleted := f.created, f.deleted
	f.created, f.deleted = make(map[string]bool), make(map[string]objstore.Object)
	f.mu.Unlock()

	var objects []objstore.Object
	for obj, err := range f.store.List(ctx, prefix) {
		if err != nil {
			return objects, err
		}
		if !lagging || !created[obj.Key] && deleted[obj.Key].Key == "" {
			objects = append(objects, obj)
		}
	}
	if lagging {
		for key, obj := range deleted {
			if strings.HasPrefix(key, prefix) {
				objects = append(objects, obj)
			}
		}
		slices.SortFunc(objects, func(a, b objstore.Object) int { return cmp.Compare(a.Key, b.Key) })
	}
	return objects, nil
}
