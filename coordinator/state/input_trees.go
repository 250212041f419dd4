// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/inputtree"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FormatTrees adds jobs that name their inputs by the root of a tree.
const FormatTrees = 10

// treeTable keeps the trees of inputs that submits have named, as long as their jobs. Later entries leave those nodes out.
type treeTable struct {
	inputtree.Table
	// byJob are never changed in place, since snapshots share them.
	byJob map[uint64][]*inputtree.Tree
}

func (t *treeTable) keep(trees []*inputtree.Tree) {
	for _, tree := range trees {
		t.Keep(tree)
	}
}

func (t *treeTable) release(trees []*inputtree.Tree) {
	for _, tree := range trees {
		t.Release(tree)
	}
}

// assign makes a job the owner of trees that were passed to keep.
func (t *treeTable) assign(job uint64, trees []*inputtree.Tree) {
	if len(trees) == 0 {
		return
	}
	if t.byJob == nil {
		t.byJob = map[uint64][]*inputtree.Tree{}
	}
	t.byJob[job] = append(trees, t.byJob[job]...)
}

func (t *treeTable) removeJob(job uint64) {
	t.release(t.byJob[job])
	delete(t.byJob, job)
}

// InputTrees returns the trees of the state's jobs, to be read.
func (s *State) InputTrees() *inputtree.Table { return &s.jobs.trees.Table }

// HasLongInputLists reports whether FoldInputs would change an entry.
func HasLongInputLists(e *journalv1.Entry) bool { return inputtree.HasLongLists(specOfEntry(e)) }

// FoldInputs replaces the inputs of the jobs in an entry by trees, less the nodes that the state has. The entry must be
// applied next. What it has pointed to does not change.
func (s *State) FoldInputs(e *journalv1.Entry) {
	if HasLongInputLists(e) {
		e.Op = entryWithSpec(e, inputtree.NewEncoder(s.InputTrees()).Fold(specOfEntry(e))).GetOp()
	}
}

// applyWithTrees is State.apply for an entry that FoldInputs may have changed.
func (s *State) applyWithTrees(e *journalv1.Entry) (Result, error) {
	folded := specOfEntry(e)
	table := &s.jobs.trees
	if !inputtree.IsFolded(folded) {
		return s.apply(e)
	}
	spec, trees, err := inputtree.NewDecoder(&table.Table).Unfold(folded)
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	table.keep(trees)
	r, err := s.apply(entryWithSpec(e, spec))
	hasNewSpec := e.GetSubmit() != nil && err == nil && !r.Existed
	if hasNewSpec && s.jobs.byID[r.Job] != nil {
		table.assign(r.Job, trees)
	} else {
		table.release(trees)
	}
	return r, err
}

// specOfEntry returns the job in an entry, or nil. The steps of a repair are returned as a flow.
func specOfEntry(e *journalv1.Entry) *volleyv1.JobSpec {
	switch op := e.GetOp().(type) {
	case *journalv1.Entry_Submit:
		return op.Submit.GetSpec()
	case *journalv1.Entry_SchedulePut:
		return op.SchedulePut.GetSchedule().GetSpec()
	case *journalv1.Entry_ScheduleChange:
		return op.ScheduleChange.GetSpec()
	case *journalv1.Entry_Rerun:
		return &volleyv1.JobSpec{Flow: &volleyv1.Flow{Steps: op.Rerun.GetSteps()}}
	}
	return nil
}

// entryWithSpec returns a copy of an entry with another specOfEntry.
func entryWithSpec(e *journalv1.Entry, spec *volleyv1.JobSpec) *journalv1.Entry {
	e = inputtree.ShallowCopy(e)
	switch op := e.GetOp().(type) {
	case *journalv1.Entry_Submit:
		op.Submit = inputtree.ShallowCopy(op.Submit)
		op.Submit.Spec = spec
	case *journalv1.Entry_SchedulePut:
		op.SchedulePut = statusWithSpec(op.SchedulePut, spec)
	case *journalv1.Entry_ScheduleChange:
		op.ScheduleChange = inputtree.ShallowCopy(op.ScheduleChange)
		op.ScheduleChange.Spec = spec
	case *journalv1.Entry_Rerun:
		op.Rerun = inputtree.ShallowCopy(op.Rerun)
		op.Rerun.Steps = spec.GetFlow().GetSteps()
	}
	return e
}

// statusWithSpec returns a copy of a schedule with another job.
func statusWithSpec(s *volleyv1.ScheduleStatus, spec *volleyv1.JobSpec) *volleyv1.ScheduleStatus {
	s = inputtree.ShallowCopy(s)
	s.Schedule = inputtree.ShallowCopy(s.GetSchedule())
	s.Schedule.Spec = spec
	return s
}

// ScheduleSize returns the bytes that a schedule counts with. See inputtree.Size.
func ScheduleSize(s *volleyv1.Schedule) int {
	if s.GetSpec().GetFlow() == nil {
		return proto.Size(s)
	}
	rest := inputtree.ShallowCopy(s)
	rest.Spec = nil
	return proto.Size(rest) + inputtree.Size(s.GetSpec())
}
