// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

// storeLag is for how long a task waits for a store that is behind, if the configuration does
// not say.
const storeLag = time.Minute

// reportCheckpoint puts a checkpoint into the next report of a lease.
func (a *Agent) reportCheckpoint(lease uint64, c core.Checkpoint) {
	c.Local = a.cfg.Store == nil
	a.mu.Lock()
	defer a.mu.Unlock()
	a.core.NoteCheckpoint(lease, c)
}

// noteKnownCheckpoints notes with which checkpoints the tasks of a grant have to begin. It does
// nothing with a store of this node alone, which has only the checkpoints that were made here.
func (a *Agent) noteKnownCheckpoints(l *lease, g *volleyv1.Grant) {
	if a.cfg.Store == nil {
		return
	}
	for p := range slices.Chunk(g.GetSaved(), 2) {
		if l.knownCheckpoints == nil {
			l.knownCheckpoints = map[uint64]uint64{}
		}
		if len(p) == 2 {
			l.knownCheckpoints[p[0]] = p[1]
		}
	}
}

// knownCheckpoint is the number of the checkpoint with which an index of the lease has to begin;
// 0: none.
func (l *lease) knownCheckpoint(index uint64) uint64 {
	if l.multiNode != nil {
		index = 0
	}
	return l.knownCheckpoints[index]
}
