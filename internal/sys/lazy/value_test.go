// SPDX-License-Identifier: Apache-2.0

package lazy

import (
	"errors"
	"sync"
	"syscall"
	"testing"
)

func TestOnlySuccessIsRemembered(t *testing.T) {
	t.Parallel()
	var v Value[int]
	if _, err := v.Get(func() (int, error) { return 0, syscall.ENOSPC }); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the failure is %v", err)
	}
	calls := 0
	countCall := func() (int, error) {
		calls++
		return calls, nil
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			if got, err := v.Get(countCall); got != 1 || err != nil {
				t.Errorf("got %d and %v, want the first call's value", got, err)
			}
		})
	}
	wg.Wait()
}
