// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// projectRun returns a job with many files and packages. Its first file has that version.
func projectRun(files, version int) *volleyv1.JobSpec {
	tracking := &volleyv1.ReadTracking{Inherited: &volleyv1.Reads{}}
	spec := &volleyv1.JobSpec{Name: "train", Run: "true", Provenance: &volleyv1.Provenance{Tracking: tracking, WatchedAt: int64(version)}}
	for i := range files {
		name := fmt.Sprintf("lib/%d.py", i)
		sum := sha256.Sum256([]byte(name))
		spec.Inputs = append(spec.Inputs, &volleyv1.Input{Path: name, Digest: sum[:]})
		tracking.Packages = append(tracking.Packages, &volleyv1.InstalledPackage{Name: name, Digest: sum[:]})
		tracking.Inherited.Paths = append(tracking.Inherited.Paths, &volleyv1.PathUse{Path: name})
	}
	spec.Inputs[0].Size = int64(version)
	return spec
}

func submitOf(spec *volleyv1.JobSpec) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: 1}}}
}

// replicate applies an entry as a leader does, and replays it on the followers.
func replicate(t *testing.T, e *journalv1.Entry, leader *State, followers ...*State) uint64 {
	t.Helper()
	leader.FoldInputs(e)
	r, _, err := leader.Apply(e)
	for _, follower := range followers {
		err = errors.Join(err, follower.Replay(proto.CloneOf(e), FormatOf(e)))
	}
	if err != nil {
		t.Fatal(err)
	}
	return r.Job
}

func throughSnapshot(t *testing.T, s *State) (restored *State, size int) {
	t.Helper()
	var snapshot bytes.Buffer
	if err := s.Freeze().Write(&snapshot); err != nil {
		t.Fatal(err)
	}
	size = snapshot.Len()
	restored, err := Read(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	return restored, size
}

func TestTreesAreTheSameOnAllCoordinators(t *testing.T) {
	t.Parallel()
	leader := New()
	follower := New()
	want := map[uint64]*volleyv1.JobSpec{}
	run := func(version int, replicas ...*State) uint64 {
		id := replicate(t, submitOf(projectRun(300, version)), replicas[0], replicas[1:]...)
		want[id] = projectRun(300, version)
		return id
	}
	remove := func(id uint64, replicas ...*State) {
		replicate(t, &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id}}}, replicas[0], replicas[1:]...)
		replicate(t, &journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{id}}}}, replicas[0], replicas[1:]...)
		delete(want, id)
	}
	first := run(0, leader, follower)
	run(1, leader, follower)
	run(1, leader, follower)
	restored, _ := throughSnapshot(t, leader)
	remove(first, leader, follower, restored)
	run(2, restored, leader, follower) // it leads now
	run(0, leader, follower, restored)
	for _, s := range []*State{leader, follower, restored} {
		if got := s.InputTrees().Nodes(); got != leader.InputTrees().Nodes() {
			t.Errorf("%d nodes, and the leader has %d", got, leader.InputTrees().Nodes())
		}
		for id, spec := range want {
			if !proto.Equal(s.Job(id).Spec, spec) {
				t.Errorf("job %d is not as it was submitted", id)
			}
		}
	}
	for id := range want {
		remove(id, restored)
	}
	if left := restored.InputTrees().Nodes(); left > 0 {
		t.Errorf("%d nodes have outlived their jobs", left)
	}
}

func TestRefusedSubmitKeepsNoTree(t *testing.T) {
	t.Parallel()
	s := New()
	e := submitOf(projectRun(100, 0))
	e.GetSubmit().Size = 0
	s.FoldInputs(e)
	if _, _, err := s.Apply(e); !errors.Is(err, ErrInvalid) || s.InputTrees().Nodes() > 0 {
		t.Errorf("got %v, and %d nodes", err, s.InputTrees().Nodes())
	}
	e = submitOf(&volleyv1.JobSpec{Name: "a", InputRoot: make([]byte, sha256.Size)})
	if _, _, err := s.Apply(e); !errors.Is(err, ErrInvalid) {
		t.Errorf("an unknown root: %v", err)
	}
}

func TestOneMoreRunCostsTheSameInAnyProject(t *testing.T) {
	t.Parallel()
	for _, files := range []int{300, 3000} {
		s := New()
		replicate(t, submitOf(projectRun(files, 0)), s)
		_, before := throughSnapshot(t, s)
		replicate(t, submitOf(projectRun(files, 0)), s)
		_, unchanged := throughSnapshot(t, s)
		replicate(t, submitOf(projectRun(files, 1)), s)
		_, edited := throughSnapshot(t, s)
		if unchanged-before > 500 || edited-unchanged > 8000 {
			t.Errorf("%d files: an unchanged run adds %d bytes, and one after an edit %d", files, unchanged-before, edited-unchanged)
		}
	}
}

// Jobs of format 9 list their inputs.
func TestListedInputsAreStoredOnceAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	s := New()
	for range 10 {
		if err := s.Replay(submitOf(projectRun(300, 0)), FormatReads); err != nil {
			t.Fatal(err)
		}
	}
	s, listed := throughSnapshot(t, s)
	if s.Format() != FormatReads {
		t.Fatalf("the snapshot has format %d before the upgrade", s.Format())
	}
	replicate(t, submitOf(projectRun(300, 0)), s)
	s, folded := throughSnapshot(t, s)
	if folded > listed/5 {
		t.Errorf("the snapshot has %d bytes, and had %d", folded, listed)
	}
	for _, id := range s.JobIDs() {
		if !proto.Equal(s.Job(id).Spec, projectRun(300, 0)) {
			t.Errorf("job %d has changed", id)
		}
	}
}

func TestScheduleKeepsTheFilesOfItsSteps(t *testing.T) {
	t.Parallel()
	flow := &volleyv1.JobSpec{Name: "night", Flow: &volleyv1.Flow{}}
	for i := range 20 {
		flow.Flow.Steps = append(flow.Flow.Steps, &volleyv1.FlowStep{Name: fmt.Sprint("s", i), Spec: &volleyv1.JobSpec{Inputs: projectRun(300, i).GetInputs()}})
	}
	leader := New()
	follower := New()
	e := &journalv1.Entry{Op: &journalv1.Entry_SchedulePut{SchedulePut: &volleyv1.ScheduleStatus{Schedule: &volleyv1.Schedule{Name: "night", Spec: flow}}}}
	replicate(t, e, leader, follower)
	restored, size := throughSnapshot(t, follower)
	if !proto.Equal(restored.Schedules().Get(ScheduleKey{Name: "night"}).GetSchedule().GetSpec(), flow) {
		t.Error("the schedule's job has changed")
	}
	if listed := proto.Size(flow); max(size, proto.Size(e)) > listed/3 {
		t.Errorf("the entry has %d bytes and the snapshot %d, of %d", proto.Size(e), size, listed)
	}
}
