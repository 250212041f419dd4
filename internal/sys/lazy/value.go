// SPDX-License-Identifier: Apache-2.0

package lazy

import "sync"

// Value is made at most once. The zero Value is ready, and is safe for concurrent use.
type Value[T any] struct {
	mu     sync.Mutex // held while the value is made
	isMade bool
	value  T
}

// Get returns the value. It calls create unless an earlier call has succeeded.
func (v *Value[T]) Get(create func() (T, error)) (T, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var err error
	if !v.isMade {
		v.value, err = create()
		v.isMade = err == nil
	}
	return v.value, err
}
