// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"os"
	"sync"
	"testing"
)

// TestSlotsShareBuckets: slots go from one directory of directories to the
// next at the same time, and remove those that they find empty, without taking
// another's away from under it.
func TestSlotsShareBuckets(t *testing.T) {
	t.Parallel()
	const slots, tasks = 4, 500
	root := t.TempDir()
	errs := make([]error, slots)
	var wg sync.WaitGroup
	for n := range slots {
		wg.Go(func() {
			s := NewSlot(root, n, nil, func() bool { return true })
			defer s.Close()
			for i := range tasks {
				dir, err := s.Make("1", tasks*bucketSize, uint64(i*bucketSize+n), 1)
				if err == nil {
					err = s.Release(dir, nil, false)
				}
				if err != nil {
					errs[n] = err
					break
				}
				if i%10 == 0 {
					s.SwitchJob(nil, false)
				}
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(root); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
