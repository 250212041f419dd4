// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/multinode"
)

// MultiNode is what the ranks of one lease of a multi-node job share.
type MultiNode struct {
	multinode.Layout
	// Start is the coordinator's message to start. The agent sets it before AwaitStart returns nil.
	Start *volleyv1.GangStart
	// AwaitStart blocks until all ranks start. After an error, t must not start.
	AwaitStart func(t *Task) error

	saveOnce sync.Once // writes Start to disk, for an agent that adopts the ranks

	mu      sync.Mutex
	devices map[uint64]devices.Assignment // by rank; complete when AwaitStart has returned
	dirs    map[uint32]*nodeDir           // by node
}

// dirOf returns the directory of a rank's node, in a job with MultiNode.share_files.
func (g *MultiNode) dirOf(rank uint64) *nodeDir {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.dirs == nil {
		g.dirs = map[uint32]*nodeDir{}
	}
	node := g.NodeOf(rank)
	if g.dirs[node] == nil {
		g.dirs[node] = &nodeDir{opened: make(chan struct{})}
	}
	return g.dirs[node]
}

// MarkSaved records that an earlier agent has already written Start to disk.
func (g *MultiNode) MarkSaved() { g.saveOnce.Do(func() {}) }

// noteDevices tells the other ranks the devices of t, before AwaitStart.
func (g *MultiNode) noteDevices(t *Task) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.devices == nil {
		g.devices = make(map[uint64]devices.Assignment)
	}
	g.devices[t.Index] = t.Devices
}

// devicesAround returns the devices of the ranks on the node of a rank, by local rank, and those of the ranks of
// the job's other nodes on this worker.
func (g *MultiNode) devicesAround(rank uint64) (node, others []devices.Assignment) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for position := range g.RanksHere() {
		if r := g.RankAt(position); g.NodeOf(r) == g.NodeOf(rank) {
			node = append(node, g.devices[r])
		} else {
			others = append(others, g.devices[r])
		}
	}
	return node, others
}
