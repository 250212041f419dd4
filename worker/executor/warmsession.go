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
	s.spec.Env = append(slices.Clip(s.spec.Env), warm.ProtocolVariable, warm.WarningsVariable, warm.FilesVariable, warm.AgainVariable, warm.WritersVariable)
	if t.UsesProxy() {
		s.spec.Env = append(s.spec.Env, warm.ReplayVariable)
	}
	s.answers.BeginProcess(describeWarmProgram(t.Spec, w.session))
	w.session.SpareNewProcess = func(failed []warm.Held, messages ...string) bool {
		return s.answers.SpareRepeat(handoutsOfHeld(failed, 0), messages...)
	}
	if sparesHalves(t.Spec) {
		w.session.SpareHalves = w.session.SpareNewProcess
	}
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
