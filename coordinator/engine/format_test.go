// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// older is a journal of a cluster in which some coordinator reads no newer format.
type older struct {
	journal.Journal
	format uint32
}

func (o older) Stats() journal.Stats {
	s := o.Journal.Stats()
	s.Format = o.format
	return s
}

// TestReplayStamps: the first release stamps a batch with any number up to its format.
func TestReplayStamps(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	for stamp := uint32(state.MinStamp); stamp <= state.BaseFormat; stamp++ {
		submit := &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "j"}}
		data, err := proto.Marshal(&journalv1.Batch{Version: stamp, Entries: []*journalv1.Entry{
			{TimeMs: r.core.State().Now(), Op: &journalv1.Entry_Submit{Submit: submit}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		if err := r.core.replay(journal.Record{Data: data}); err != nil || r.core.State().Job(uint64(stamp)) == nil {
			t.Errorf("stamp %d: the job is not there: %v", stamp, err)
		}
	}
}

// TestNewerFieldsWhileOlder: while a coordinator reads format 6 only, jobs and reports are
// taken without the newer fields, and a job that needs one is refused.
func TestNewerFieldsWhileOlder(t *testing.T) {
	t.Parallel()
	for _, format := range []uint32{6, 7} {
		r := newRig(t, Options{})
		r.core.journal = older{r.core.journal, format}
		do := func(e *journalv1.Entry) (err error) {
			r.core.Do(r.wall(), e, func(_ state.Result, refusal error) { err = refusal })
			r.pump()
			r.commit()
			return err
		}
		for _, e := range []*journalv1.Entry{
			{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
				NodeId: "n", Name: "n", Epoch: 1, Number: 1, Capacity: &volleyv1.Resources{CpuMilli: 4000},
			}}}},
			{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Origins: true, ShownReasons: true, Spec: &volleyv1.JobSpec{Name: "j", FreshAnswers: true, WantsNewLook: true}}}},
			{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{
				Seq: 1, Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Preempted: []uint64{0, 1}, PreemptedAgoMs: []uint64{5}, ReasonFindings: []*volleyv1.ReasonFindings{{}}}},
			}}}},
			{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1, User: "ann", KeepReasons: true}}},
		} {
			if err := do(e); err != nil {
				t.Errorf("format %d: %v: %v", format, e, err)
			}
		}
		secrets := []*volleyv1.Secret{{Name: "S", Login: "lab"}}
		err := do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "j", MaxOutputBytes: 1 << 20, Secrets: secrets}}}})
		if refused := errors.Is(err, ErrFormat); refused != (format == 6) || !refused && err != nil {
			t.Errorf("format %d: a job with a limit of its output: %v", format, err)
		}
		if got := r.core.State().Format(); got != format {
			t.Errorf("format %d: the state is of format %d", format, got)
		}
	}
}

// TestSubmitWithoutPlaces: a job with directories for results can be submitted while some
// coordinator does not know them.
func TestSubmitWithoutPlaces(t *testing.T) {
	t.Parallel()
	for format, want := range map[uint32]int{6: 1, 7: 2} {
		r := newRig(t, Options{})
		r.core.journal = older{r.core.journal, format}
		spec := &volleyv1.JobSpec{Name: "j", Inputs: []*volleyv1.Input{{Path: "a"}, {Path: "out", Directory: true}}}
		r.core.Do(r.wall(), &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: spec}}}, func(_ state.Result, err error) {
			if err != nil {
				t.Errorf("format %d: %v", format, err)
			}
		})
		r.pump()
		r.commit()
		if got := r.core.State().Job(1); got == nil || len(got.Spec.GetInputs()) != want {
			t.Errorf("format %d: %v, want %d inputs", format, got, want)
		}
	}
}
