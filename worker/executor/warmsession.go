// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/worker/warm"
)

// setUpSession tells a program which lines it may send, and has its parts staged. The command must have been built.
// Nothing of t is kept, since the process outlives it.
func (s *Slot) setUpSession(w *WarmProgram, t *Task) {
	s.spec.Env = append(slices.Clip(s.spec.Env), warm.ProtocolVariable, warm.WarningsVariable)
	if len(s.prep.upstreams) > 0 || len(t.Spec.GetProxy()) > 0 {
		s.spec.Env = append(s.spec.Env, warm.AgainVariable)
	}
	s.answers.BeginProcess(describeWarmProgram(t.Spec, w.session))
	s.sock.SetData(s.prep.data.openServer)
	if !writesParts(t.Spec) {
		return
	}
	stager, agent := newPartStager(s, &w.exec, t.job), s.p.ctx
	w.session.StagePart = func(ctx context.Context, path string, numRows uint64) (rows.Receipt, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stop := context.AfterFunc(agent, cancel)
		defer stop()
		return stager.stageCounted(ctx, path, numRows)
	}
}
