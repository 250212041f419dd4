// SPDX-License-Identifier: Apache-2.0

package request

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var ann = Caller{User: "ann", Role: pki.Submitter, Certified: true}

// namesakes is a state whose jobs are all called train.
type namesakes struct {
	*state.State
	t *testing.T
}

func (n namesakes) mustApply(e *journalv1.Entry) uint64 {
	n.t.Helper()
	r, _, err := n.Apply(e)
	if err != nil {
		n.t.Fatal(err)
	}
	return r.Job
}

func (n namesakes) addJob(user, dir string, marks ...string) uint64 {
	spec := &volleyv1.JobSpec{Name: "train", Run: "true", Shared: true, SubmitDir: dir, Provenance: &volleyv1.Provenance{Project: marks}}
	return n.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: 1, User: user}}})
}

func (n namesakes) deleteJob(job uint64) {
	n.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job}}})
	n.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{job}}}})
}

// wantMeant checks which job ann's spec gets; 0: none.
func (n namesakes) wantMeant(spec *volleyv1.JobSpec, want uint64) {
	n.t.Helper()
	job, index, isTask, ok := LookupJobInProject(n.State, ann, "train:3", spec)
	if job != want || ok != (want != 0) || ok && (!isTask || index != 3) {
		n.t.Errorf("train:3 is %d:%d (%v), want job %d", job, index, ok, want)
	}
}

func scoreSpec() *volleyv1.JobSpec {
	return &volleyv1.JobSpec{
		Name: "score", SubmitDir: "/a", Provenance: &volleyv1.Provenance{Project: []string{"git"}}, DependsOn: []*volleyv1.Dependency{{JobId: "train:3"}},
	}
}

func TestScheduleMeansTheNewestJobOfOneOwnerAndProject(t *testing.T) {
	t.Parallel()
	fromCheckpoint := scoreSpec()
	fromCheckpoint.DependsOn, fromCheckpoint.Checkpoint = nil, &volleyv1.Checkpoint{From: "train@2"}
	for _, spec := range []*volleyv1.JobSpec{scoreSpec(), fromCheckpoint} {
		n := namesakes{state.New(), t}
		BindScheduleNames(n.State, ann, spec)
		first, ofClone := n.addJob("ann", "/a"), n.addJob("ann", "/clone", "git")
		n.addJob("bob", "/a", "git")
		n.addJob("ann", "/other")
		n.wantMeant(spec, ofClone)
		n.deleteJob(ofClone)
		n.wantMeant(spec, first)
		n.deleteJob(first)
		n.wantMeant(spec, 0)
		if err := MissingJob(n.State, ann, "inputs", "train", spec); !strings.Contains(err.Error(), `no job "train" of ann from the project in "/a"`) {
			t.Error(err)
		}
	}
}

func TestScheduleOfFormat8KeepsItsColleagueUntilItsProjectHasTheJob(t *testing.T) {
	t.Parallel()
	n, key := namesakes{state.New(), t}, state.ScheduleKey{User: "ann", Name: "score"}
	n.mustApply(&journalv1.Entry{Op: &journalv1.Entry_SchedulePut{SchedulePut: &volleyv1.ScheduleStatus{
		User: "ann", Submitter: &volleyv1.Submitter{User: "ann", Role: "submitter"}, Schedule: &volleyv1.Schedule{Name: "score", Spec: scoreSpec()},
	}}})
	rebindOnce := func() *volleyv1.JobSpec {
		s := n.Schedules().Get(key)
		n.mustApply(&journalv1.Entry{Op: &journalv1.Entry_ScheduleChange{ScheduleChange: &journalv1.ScheduleChange{
			User: "ann", Name: "score", Revision: s.GetRevision(), Spec: RebindScheduleNames(n.State, s),
		}}})
		s = n.Schedules().Get(key)
		if again := RebindScheduleNames(n.State, s); again != nil {
			t.Errorf("it changes again: %v", again)
		}
		return s.GetSchedule().GetSpec()
	}
	n.addJob("bob", "/b")
	spec, ofBob := rebindOnce(), n.addJob("bob", "/b")
	n.addJob("eve", "/b")
	n.wantMeant(spec, ofBob)
	if named := n.JobsNamedByStoredWork(); len(named) != 1 || named[ofBob] != `schedule "score"` {
		t.Errorf("ageing spares %v, want job %d", named, ofBob)
	}
	own := n.addJob("ann", "/a")
	n.wantMeant(spec, own)
	spec = rebindOnce()
	n.deleteJob(own)
	n.wantMeant(spec, 0)
}

func TestFlowMeansTheJobOfItsSubmit(t *testing.T) {
	t.Parallel()
	n, step := namesakes{state.New(), t}, scoreSpec()
	n.addJob("ann", "/a")
	meant := n.addJob("ann", "/a")
	BindFlowNames(n.State, ann, &volleyv1.JobSpec{Flow: &volleyv1.Flow{Steps: []*volleyv1.FlowStep{{Spec: step}}}})
	n.addJob("ann", "/a")
	n.wantMeant(step, meant)
	n.deleteJob(meant)
	n.wantMeant(step, 0)
	if err := MissingJob(n.State, ann, "inputs", "train:3", step); !strings.Contains(err.Error(), `job 2, which "train" meant`) {
		t.Error(err)
	}
}
