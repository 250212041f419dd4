// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxQueueName is the longest name, in bytes.
const maxQueueName = 128

// queueTable has the settings of queues by name. They are replaced, never written to.
type queueTable map[string]*volleyv1.Queue

// sorted lists the settings by the name of their queue.
func (t queueTable) sorted() []*volleyv1.Queue {
	list := make([]*volleyv1.Queue, 0, len(t))
	for _, name := range slices.Sorted(maps.Keys(t)) {
		list = append(list, t[name])
	}
	return list
}

// put replaces the settings of a queue.
func (t queueTable) put(q *volleyv1.Queue) (changed bool, err error) {
	switch n := len(q.GetName()); {
	case n == 0 || n > maxQueueName:
		return false, fmt.Errorf("queue: %w: a name of %d characters, it must have 1 to %d", ErrInvalid, n, maxQueueName)
	case q.GetGpuIdleReclaimMs() < 0:
		return false, fmt.Errorf("queue %q: %w: gpu_idle_reclaim_ms %d", q.GetName(), ErrInvalid, q.GetGpuIdleReclaimMs())
	case proto.Equal(t[q.GetName()], q):
		return false, nil
	}
	t[q.GetName()] = proto.CloneOf(q)
	return true, nil
}

// delete resets a queue to the defaults.
func (t queueTable) delete(name string) error {
	if t[name] == nil {
		return fmt.Errorf("queue %q: %w: nothing was set for it", name, ErrNotFound)
	}
	delete(t, name)
	return nil
}
