// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/why"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// submitFlow has a step for each of kept: one that keeps that job or, for 0, one that waits. Steps retry for 25 ms.
func submitFlow(kept ...uint64) *journalv1.Entry {
	op := &journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "f", Flow: &volleyv1.Flow{}}, Size: uint64(len(kept)), Array: true, FlowRun: &journalv1.FlowRun{}}
	for i, job := range kept {
		s := &journalv1.StepRun{State: stepWaiting}
		if job != 0 {
			s = &journalv1.StepRun{State: stepSucceeded, Job: job, Kept: true}
		}
		op.FlowRun.Steps = append(op.FlowRun.Steps, s)
		op.Spec.Flow.Steps = append(op.Spec.Flow.Steps, &volleyv1.FlowStep{Name: fmt.Sprint("s", i), RetryEveryMs: 10, RetryForMs: 25})
	}
	return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}
}

// stepEntry starts a step, or makes the change that the verb names.
func stepEntry(of *volleyv1.StepOf, verb string, waitsUntil int64) *journalv1.Entry {
	if verb == "start" {
		return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: fmt.Sprint("f.s", of.GetIndex()), StepOf: of}}}}
	}
	kind := journalv1.StepChangeKind(journalv1.StepChangeKind_value["STEP_CHANGE_KIND_"+strings.ToUpper(verb)])
	return &journalv1.Entry{Op: &journalv1.Entry_FlowChange{FlowChange: &journalv1.FlowChange{
		Job: of.GetJob(), Run: of.GetRun(), Steps: []*journalv1.StepChange{{Index: of.GetIndex(), Kind: kind, Reason: "decided", WaitsUntil: waitsUntil}},
	}}}
}

// stopEntry stops the first run of a flow at its budget.
func stopEntry(flow, deniedJob uint64) *journalv1.Entry {
	stop := &journalv1.FlowStop{Reason: why.StoppedAtBudget + "1.00", Terminate: true}
	return &journalv1.Entry{Op: &journalv1.Entry_FlowChange{FlowChange: &journalv1.FlowChange{Job: flow, Stop: stop, DeniedJob: deniedJob}}}
}

func flowEntry(a args, cmd string) *journalv1.Entry {
	if cmd == "step" {
		job, index := a.task(0)
		if a.pos[1] == "stop" {
			return stopEntry(job, a.numOf("denied", 0))
		}
		return stepEntry(&volleyv1.StepOf{Job: job, Index: uint32(*index), Run: uint32(a.numOf("run", 0))}, a.pos[1], epochMS+int64(a.numOf("until", 0)))
	}
	var kept []uint64
	for job := range strings.SplitSeq(a.pos[0], ",") {
		kept = append(kept, a.parse(job))
	}
	e := submitFlow(kept...)
	e.GetSubmit().DependsOn = a.submit().GetDependsOn()
	return e
}

// flowSeed returns a batch with the life of a flow that gets this id.
func flowSeed(f *testing.F, id uint64) []byte {
	f.Helper()
	rerun := submitFlow(id+1, 0).GetSubmit().GetFlowRun()
	rerun.Number = 1
	data, err := proto.Marshal(&journalv1.Batch{Version: newestFormat, Entries: []*journalv1.Entry{
		submitFlow(0, 0), stepEntry(&volleyv1.StepOf{Job: id}, "start", 0), stepEntry(&volleyv1.StepOf{Job: id, Index: 1}, "late", 0),
		stopEntry(id, id+1),
		{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id}}},
		{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: id, FlowRun: rerun}}},
		stepEntry(&volleyv1.StepOf{Job: id, Index: 1, Run: 1}, "skip", 0),
		{Op: &journalv1.Entry_ReleaseParts{ReleaseParts: &journalv1.ReleaseParts{Job: id + 1}}},
		{Op: &journalv1.Entry_AddUnits{AddUnits: &journalv1.AddUnits{Job: id + 1, Units: []*volleyv1.Unit{{Records: 2}}}}},
		{Op: &journalv1.Entry_ReadUnit{ReadUnit: &journalv1.ReadUnit{Job: id + 1, Task: 1, Unit: &volleyv1.Unit{Records: 2}}}},
		{Op: &journalv1.Entry_JobPin{JobPin: &journalv1.JobPin{Job: id + 1, Pinned: true}}},
		{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{id}}}},
	}})
	if err != nil {
		f.Fatal(err)
	}
	return data
}
