// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"slices"
	"sync"
)

// maxShapes bounds how often a process is ended to check its rows. With more shapes, the keys are data.
const maxShapes = 8

// RowShapes are the sets of keys, as hashes, that the rows of a program are known to have. Its processes share
// them. The zero value is ready to use, and safe for concurrent use.
type RowShapes struct {
	mu     sync.Mutex
	shapes []uint64
}

func (r *RowShapes) isEmpty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.shapes) == 0
}

func (r *RowShapes) has(shape uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.shapes) == maxShapes || slices.Contains(r.shapes, shape)
}

func (r *RowShapes) add(shapes []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, shape := range shapes {
		if len(r.shapes) < maxShapes && !slices.Contains(r.shapes, shape) {
			r.shapes = append(r.shapes, shape)
		}
	}
}
