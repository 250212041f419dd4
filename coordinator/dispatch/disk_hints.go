// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// hinter is an Engine that can take a hint without the wait of View.
type hinter interface {
	Hint(ctx context.Context, f func(*state.State)) error
}

// hintDisk tells the scheduler what a message says of the worker's disk.
func hintDisk(ctx context.Context, s *session, m *volleyv1.ConnectRequest) {
	if m.GetDisk() == nil && m.GetDiskRoom() == nil {
		return
	}
	hint := s.d.engine.View
	if h, ok := s.d.engine.(hinter); ok {
		hint = h.Hint
	}
	now := time.Now().UnixMilli()
	// After an error the session ends, and the next one repeats it.
	_ = hint(ctx, func(st *state.State) {
		w := st.WorkerByNode(s.hello.GetNodeId())
		if w == nil || w.Session != s.number {
			return
		}
		if m.GetDisk() != nil {
			w.SetFullDisk(m.GetDisk().GetPath() != "")
		}
		if m.GetDiskRoom() != nil {
			st.Disks().SetRoom(w, m.GetDiskRoom(), now)
		}
	})
}
