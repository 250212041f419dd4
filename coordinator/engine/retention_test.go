// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPurgeWaitsForAWSClients(t *testing.T) {
	t.Parallel()
	if o := (Options{}).withDefaults().withDefaults(); o.KeepJobs != 10_000 || o.keepAWSJobs != 100_000 {
		t.Errorf("the defaults are %d and %d", o.KeepJobs, o.keepAWSJobs)
	}
	for name, tt := range map[string]struct {
		opts  Options
		after time.Duration
		want  string // the jobs that are purged
	}{
		"recent":         {Options{KeepJobs: 1, keepAWSJobs: 10}, time.Hour, "[]"},
		"too many":       {Options{KeepJobs: 1, keepAWSJobs: 3}, time.Hour, "[2]"},
		"after a day":    {Options{KeepJobs: 1, keepAWSJobs: 10}, 25 * time.Hour, "[1 2 3 4]"},
		"too old":        {Options{KeepJobs: 1, keepAWSJobs: 10, KeepAge: time.Minute}, time.Hour, "[1 2 3 4 5]"},
		"explicit bound": {Options{KeepJobs: 1}, time.Hour, "[1 2 3 4]"},
	} {
		r := newRig(t, Options{})
		for id := uint64(1); id <= 5; id++ {
			e := submit("j")
			if id > 1 {
				e.GetSubmit().Spec.Aws = &volleyv1.AwsJob{}
			}
			r.do(e)
			r.do(cancel(id))
		}
		var purged []uint64
		s, o := r.core.State(), tt.opts.withDefaults()
		purgeOldJobs(s, func(e *journalv1.Entry) error {
			purged = append(purged, e.GetPurge().GetJobs()...)
			return nil
		}, &o, time.UnixMilli(s.Now()).Add(tt.after))
		if fmt.Sprint(purged) != tt.want {
			t.Errorf("%s: %v are purged, want %s", name, purged, tt.want)
		}
	}
}

func TestPurgeDefinitions(t *testing.T) {
	t.Parallel()
	for want, opts := range map[string]Options{"[1 5]": {KeepAge: 5 * time.Second}, "[1 4 5]": {KeepJobs: 2}, "[1 2 3 4 5]": {KeepAge: -1, KeepJobs: -1}} {
		r := newRig(t, opts)
		for range 5 {
			r.do(&journalv1.Entry{Op: &journalv1.Entry_DefinitionRegister{DefinitionRegister: &volleyv1.Definition{Name: "d", Spec: &volleyv1.JobSpec{}}}})
		}
		deregister := func(ids ...string) {
			for _, id := range ids {
				r.do(&journalv1.Entry{Op: &journalv1.Entry_DefinitionDeregister{DefinitionDeregister: id}})
			}
		}
		deregister("d:2", "d:3", "d:4")
		r.run(8 * time.Second)
		deregister("d:1")
		r.run(2 * time.Second)
		var left []uint32
		for d := range r.core.State().Definitions().Ascending(nil, "", 0) {
			left = append(left, d.GetRevision())
		}
		if fmt.Sprint(left) != want {
			t.Errorf("the revisions %v are left, want %s", left, want)
		}
	}
}

// ageingRig makes ended jobs, and says which of them age.
type ageingRig struct{ *rig }

func (r ageingRig) mustDo(e *journalv1.Entry) {
	r.t.Helper()
	a := r.do(e)
	r.commit()
	if a.err != nil {
		r.t.Fatal(a.err)
	}
}

// addEnded adds a job, or a flow if it has steps.
func (r ageingRig) addEnded(user string, spec *volleyv1.JobSpec, steps int) {
	op := &journalv1.Submit{Size: 1, User: user, Spec: spec}
	if steps > 0 {
		op.Size, op.Array, op.FlowRun, spec.Flow = uint64(steps), true, &journalv1.FlowRun{}, &volleyv1.Flow{}
	}
	for i := range steps {
		op.FlowRun.Steps = append(op.FlowRun.Steps, &journalv1.StepRun{State: volleyv1.StepState_STEP_STATE_WAITING})
		spec.Flow.Steps = append(spec.Flow.Steps, &volleyv1.FlowStep{Name: fmt.Sprint("s", i)})
	}
	r.mustDo(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}})
	id := r.core.State().LastJob()
	for i := range steps {
		step := submit(fmt.Sprint(spec.GetName(), ".s", i))
		step.GetSubmit().User, step.GetSubmit().Spec.StepOf = user, &volleyv1.StepOf{Job: id, Index: uint32(i)}
		r.mustDo(step)
	}
	r.mustDo(cancel(id))
}

func (r ageingRig) wantAged(o Options, want string) {
	r.t.Helper()
	var purged []uint64
	o = o.withDefaults()
	purgeOldJobs(r.core.State(), func(e *journalv1.Entry) error {
		purged = append(purged, e.GetPurge().GetJobs()...)
		return nil
	}, &o, time.UnixMilli(r.core.State().Now()).Add(time.Hour))
	slices.Sort(purged)
	if fmt.Sprint(purged) != want {
		r.t.Errorf("%v are purged, want %s", purged, want)
	}
}

func TestAgeingTakesFromLongestSeries(t *testing.T) {
	t.Parallel()
	var manyNames strings.Builder
	for i := range 25 {
		fmt.Fprint(&manyNames, " bob/p/", i)
	}
	for name, tt := range map[string]struct {
		jobs string // USER/PROJECT/NAME, with a + for each step
		keep int
		want string
	}{
		"repeats":                 {"ann/p/a ann/p/b ann/p/c bob/p/x bob/p/x bob/p/x", 4, "[4 5]"},
		"two series get even":     {"ann/p/a ann/p/a ann/p/a bob/p/a bob/p/a bob/p/a bob/p/a", 4, "[1 4 5]"},
		"another project":         {"ann/p/a ann/q/a ann/q/a", 2, "[2]"},
		"distinct names":          {"ann/p/a bob/p/x bob/p/y bob/p/z", 3, "[2]"},
		"names against a series":  {"ann/p/a ann/p/a" + manyNames.String(), 25, "[3 4]"},
		"steps count with a flow": {"ann/p/a ann/p/a ann/p/a bob/p/f+++ bob/p/f+++", 7, "[4]"},
		"a flow above the bound":  {"ann/p/a bob/p/f+++++", 2, "[]"},
		"just ended":              {strings.Join(strings.Fields(manyNames.String())[:19], " ") + " ann/p/a ann/p/a", 20, "[1]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := ageingRig{newRig(t, Options{})}
			for job := range strings.FieldsSeq(tt.jobs) {
				parts := strings.Split(job, "/")
				r.addEnded(parts[0], &volleyv1.JobSpec{SubmitDir: parts[1], Name: parts[2]}, strings.Count(job, "+"))
			}
			r.wantAged(Options{KeepJobs: tt.keep}, tt.want)
		})
	}
}

func TestAgeingSparesPinsAndSchedules(t *testing.T) {
	t.Parallel()
	r := ageingRig{newRig(t, Options{})}
	r.mustDo(&journalv1.Entry{Op: &journalv1.Entry_SchedulePut{SchedulePut: &volleyv1.ScheduleStatus{User: "ann", Schedule: &volleyv1.Schedule{
		Name: "daily", Spec: &volleyv1.JobSpec{Name: "daily", DependsOn: []*volleyv1.Dependency{{JobId: "train"}, {JobId: "flow.s0"}}},
	}}}})
	for _, name := range []string{"pinned", "train", "train"} {
		r.addEnded("ann", &volleyv1.JobSpec{Name: name}, 0)
	}
	r.mustDo(&journalv1.Entry{Op: &journalv1.Entry_JobPin{JobPin: &journalv1.JobPin{Job: 1, Pinned: true}}})
	for _, name := range []string{"daily", "daily", "removed"} {
		r.addEnded("ann", &volleyv1.JobSpec{Name: name, Firing: &volleyv1.Firing{User: "ann", Schedule: name}}, 0)
	}
	r.addEnded("ann", &volleyv1.JobSpec{Name: "flow"}, 1)
	r.wantAged(Options{KeepAge: time.Minute}, "[2 4 6]")
	r.wantAged(Options{KeepJobs: 1}, "[2 4]")
	r.wantAged(Options{KeepJobs: 3}, "[]")
}

func BenchmarkAgeing(b *testing.B) {
	s, o := state.New(), Options{}.withDefaults()
	for i := range o.KeepJobs + 10 {
		for _, e := range []*journalv1.Entry{submit(fmt.Sprint("j", i%1000)), cancel(uint64(i + 1))} {
			if _, _, err := s.Apply(e); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		purgeOldJobs(s, func(*journalv1.Entry) error { return nil }, &o, time.UnixMilli(s.Now()))
	}
}
