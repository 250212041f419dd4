// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func quotaPut(of Subject, r QuotaResource, most uint64) *journalv1.Entry {
	q := &volleyv1.Quota{Subject: of.Proto(), SetBy: "ops", SetAt: 1_796_300_000_000}
	*r.Field(q) = &most
	return &journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: q}}
}

func quotaDelete(of Subject) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_QuotaDelete{QuotaDelete: of.Proto()}}
}

func submitAs(user, group, key string) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
		Size: 1, User: user, IdempotencyKey: key, Spec: &volleyv1.JobSpec{Name: "j", Group: group, Queue: "default"},
	}}}
}

// applyAndReread applies an entry that must end with the error, and returns the state as read from its snapshot.
func applyAndReread(t *testing.T, s *State, e *journalv1.Entry, want error, text string) *State {
	t.Helper()
	if _, _, err := s.Apply(e); !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), text) {
		t.Fatalf("%v: %v; want %v with %q", e, err, want, text)
	}
	if err := s.CheckInvariants(); err != nil {
		t.Fatal(err)
	}
	read, err := Read(bytes.NewReader(write(t, s.Freeze())))
	if err != nil {
		t.Fatal(err)
	}
	return read
}

func TestQuotaOfJobs(t *testing.T) {
	t.Parallel()
	cancel := &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1}}}
	rerun := &journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1}}}
	s := New()
	for _, step := range []struct {
		entry *journalv1.Entry
		want  error
		text  string
	}{
		{quotaPut(UserSubject("*"), QuotaJobs, 1), nil, ""},
		{submitAs("ann", "", "k"), nil, ""},
		{submitAs("ann", "", "k"), nil, ""}, // the same job
		{submitAs("ann", "", ""), ErrQuota, "user ann has 1 job unfinished and may have 1 (default quota of user ann, set by ops on 3 December 2026)"},
		{submitAs("bob", "vision", ""), nil, ""}, // the default is for each
		{cancel, nil, ""},
		{submitAs("ann", "", ""), nil, ""},
		{rerun, ErrQuota, "volley quota set ann --jobs N"},
		{quotaPut(UserSubject("ann"), QuotaTasks, 5), nil, ""},
		{rerun, ErrQuota, "default quota"}, // her own quota takes jobs from the default
		{quotaPut(UserSubject("ann"), QuotaJobs, Unlimited), nil, ""},
		{rerun, nil, ""},
		{quotaPut(GroupSubject("*"), QuotaJobs, 1), nil, ""},
		{submitAs("ann", "vision", ""), ErrQuota, "volley quota set @vision --jobs N"},
		{submitAs("ann", "", ""), nil, ""}, // no group, no quota of a group
		{quotaPut(QueueSubject("default"), QuotaJobs, 2), nil, ""},
		{submitAs("cy", "", ""), ErrQuota, "queue default has 4 jobs unfinished and may have 2"},
		{quotaDelete(QueueSubject("default")), nil, ""},
		{submitAs("cy", "", ""), nil, ""},
		{quotaDelete(QueueSubject("default")), ErrNotFound, "none was set"},
		{quotaPut(Subject{Name: "x"}, QuotaJobs, 1), ErrInvalid, "subject.kind"},
		{quotaDelete(UserSubject("")), ErrInvalid, "subject.name"},
	} {
		s = applyAndReread(t, s, step.entry, step.want, step.text)
	}
	var got []string
	for _, q := range s.Quotas().List() {
		got = append(got, fmt.Sprintf("%s %d %t", q.GetQuota().GetSubject().GetName(), q.GetUsedJobs(), q.GetIsDefault()))
	}
	if got, want := strings.Join(got, ", "), "* 0 false, ann 3 false, bob 1 true, cy 1 true, * 0 false, vision 1 true"; got != want {
		t.Errorf("listed %s, want %s", got, want)
	}
}

func TestSameQuotaKeepsWhoSetIt(t *testing.T) {
	t.Parallel()
	s := applyAndReread(t, New(), quotaPut(UserSubject("ann"), QuotaCPUs, 8000), nil, "")
	again := quotaPut(UserSubject("ann"), QuotaCPUs, 8000)
	again.GetQuotaPut().SetBy = "bob"
	if r, _, err := s.Apply(again); err != nil || !r.Existed || s.Quotas().Own(UserSubject("ann")).GetSetBy() != "ops" {
		t.Errorf("%+v, %v, %v", r, err, s.Quotas().Own(UserSubject("ann")))
	}
}

func TestWeightOfPrefix(t *testing.T) {
	t.Parallel()
	s := New()
	put := func(name string, weight uint64) {
		s = applyAndReread(t, s, &journalv1.Entry{Op: &journalv1.Entry_SharePut{SharePut: &volleyv1.Share{Subject: GroupSubject(name).Proto(), WeightMicro: weight}}}, nil, "")
	}
	put("*", 2000)
	put("lab*", 3000)
	put("lab1*", 4000)
	put("lab12", 5000)
	put("x*", 6000)
	put("x*", 0)
	for name, want := range map[string]uint64{"la": 2000, "lab": 3000, "lab2": 3000, "lab1": 4000, "lab123": 4000, "lab12": 5000, "xy": 2000} {
		if got := s.ShareSettings().Weight(GroupSubject(name)); got != want {
			t.Errorf("group %s: %d, want %d", name, got, want)
		}
	}
	if got := s.ShareSettings().Weight(UserSubject("lab")); got != DefaultWeight {
		t.Errorf("user lab: %d", got)
	}
}

func TestSubjectArgument(t *testing.T) {
	t.Parallel()
	for of, want := range map[Subject]string{
		UserSubject("ann"): "ann", GroupSubject("*"): "'@*'", QueueSubject("night"): "--queue night", UserSubject("o'neil; x"): `'o'\''neil; x'`,
	} {
		if got := of.Argument(); got != want {
			t.Errorf("%s: %s, want %s", of, got, want)
		}
	}
}
