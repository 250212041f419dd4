// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"fmt"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// What a rank runs on other nodes ends when one of the two workers is replaced, or
// goes: the connection between them is the program's. That is no fault of the job. A
// rank that fails after it was stopped by its worker, and not charged for it.

// shellCut is what ranks are told of whose own worker was replaced.
const shellCut = "its worker was replaced while it ran programs on other nodes"

// beginShell notes that the rank runs a program on another node, also for an agent
// that takes the rank over. The result says that it has ended.
func (t *Task) beginShell() (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.shells++; t.shells == 1 && t.cut == "" {
		t.keepShells(true)
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.shells--; t.shells == 0 && t.cut == "" {
			t.keepShells(false)
		}
	}
}

// keepShells notes whether any run. Called under mu.
func (t *Task) keepShells(running bool) {
	p := t.agent.procs
	if p == nil || p.sup == nil || !t.supervised || p.sup.IsDetached() { // leaving: what runs is cut off by that
		return
	}
	if err := p.multiNodeJobs.SetRemoteShells(t.Lease, t.Index, running); err != nil {
		p.log.Warn("not noted whether a rank runs programs on other nodes", "job", t.JobID, "rank", t.Index, "error", err)
	}
}

// adoptShells finds out whether the worker was replaced under the rank's programs.
func (p *processes) adoptShells(t *Task) {
	if t.Spec.GetMultiNode() == nil {
		return
	}
	if p.multiNodeJobs.HasRemoteShells(t.Lease, t.Index) {
		t.cutShells(shellCut)
	}
}

// cutShells notes that a program of the rank was ended by workers.
func (t *Task) cutShells(why string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cut == "" {
		t.cut = why
	}
}

// blameShells makes the failure of a rank whose programs were cut off that of its
// worker.
func (t *Task) blameShells(r *Result) {
	t.mu.Lock()
	cut, stopped := t.cut, t.stopped
	t.mu.Unlock()
	m := t.Spec.GetMultiNode()
	if cut == "" || stopped || r.Outcome != volleyv1.Outcome_OUTCOME_FAILED {
		return
	}
	if m.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN && uint32(t.Index/uint64(max(1, m.GetRanksPerNode()))) != m.GetMainNode() {
		return // nothing comes of it
	}
	r.Outcome = volleyv1.Outcome_OUTCOME_KILLED
	if r.ExitCode != 0 {
		addReason(r, fmt.Sprintf("exit code %d", r.ExitCode))
	}
	addReason(r, cut)
}
