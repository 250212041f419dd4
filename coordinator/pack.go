// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/clock"
)

// packInterval is how often packOutputsLoop checks for new outputs.
const packInterval = 250 * time.Millisecond

// packPause is how long it waits after a failure.
const packPause = 10 * time.Second

// packOutputsLoop moves outputs of tasks from the state, which is in memory, to files when
// a MiB of new entries has come. It runs until ctx ends.
func (s *Server) packOutputsLoop(ctx context.Context) {
	const worth = 1 << 20
	led := false
	var pause time.Time // after a failure
	for last := uint64(0); clock.Sleep(ctx, packInterval) == nil; {
		if time.Now().Before(pause) {
			continue
		}
		// Results come by the journal. One that leads now has those of the leader before.
		leads := s.mayPackOutputs()
		if _, bytes := s.engine.Proposed(); bytes-last >= worth || leads && !led {
			last = bytes
			if _, err := s.packOutputs(ctx, nil); err != nil {
				last, pause = 0, time.Now().Add(packPause)
				continue
			}
		}
		led = leads
	}
}

// mayPackOutputs says that this coordinator leads and that all others read the entry.
func (s *Server) mayPackOutputs() bool {
	return s.engine.Leading() && s.engine.Writes(state.FormatStored)
}

// packOutputs moves outputs to files once and returns their bytes.
func (s *Server) packOutputs(ctx context.Context, progress func(moved, total uint64)) (uint64, error) {
	if !s.mayPackOutputs() {
		return 0, nil
	}
	n, err := s.api.Outputs.Pack(ctx, progress)
	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("results of tasks stay in memory", "error", err)
	}
	return n, err
}
