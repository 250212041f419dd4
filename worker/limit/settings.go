// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"sync/atomic"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Settings has the limits as the coordinator has announced them. It is safe for concurrent use.
type Settings struct {
	byName atomic.Pointer[map[string]*volleyv1.Limit]
}

// Replace takes the list of all limits.
func (s *Settings) Replace(limits []*volleyv1.Limit) {
	byName := make(map[string]*volleyv1.Limit, len(limits))
	for _, l := range limits {
		byName[l.GetName()] = l
	}
	s.byName.Store(&byName)
}

// find returns nil for an unknown limit, and if s is nil.
func (s *Settings) find(name string) *volleyv1.Limit {
	if s == nil || s.byName.Load() == nil {
		return nil
	}
	return (*s.byName.Load())[name]
}
