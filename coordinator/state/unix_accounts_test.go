// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"slices"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestJobsKeepTheirAccount(t *testing.T) {
	t.Parallel()
	s := New()
	bind := func(account string, wanted ...string) {
		t.Helper()
		mustApply(t, s, &journalv1.Entry{Op: &journalv1.Entry_AccountBinding{AccountBinding: &journalv1.AccountBinding{User: "ann", UnixAccount: account}}})
		s, _ = throughSnapshot(t, s)
		if got := s.Access().Bindings().WantedAccounts(); !slices.Equal(got, wanted) {
			t.Errorf("bound to %q, workers are asked for %q, want %q", account, got, wanted)
		}
	}
	submit := func(user string) {
		mustApply(t, s, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, User: user, Spec: &volleyv1.JobSpec{Name: "a", Run: "a"}}}})
	}
	submit("ann")
	bind("alee", "alee")
	submit("ann")
	submit("bob")
	mustApply(t, s, &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "w", Epoch: 1}}}})
	mustApply(t, s, &journalv1.Entry{Op: &journalv1.Entry_WorkerAccounts{WorkerAccounts: &journalv1.WorkerAccounts{
		NodeId: "w", Epoch: 1, Session: 1, Accounts: &volleyv1.NodeAccounts{Accounts: []*volleyv1.NodeAccount{{Name: "alee"}}},
	}}})
	bind("", "alee")
	submit("ann")
	for i, want := range []string{"", "alee", "", ""} {
		if j := s.Job(uint64(i + 1)); j.Proto().GetUnixAccount() != want || !j.Place.Matches(s.WorkerByNode("w")) {
			t.Errorf("job %d has the account %q, want %q and a node", j.ID, j.Place.UnixAccount(), want)
		}
	}

	mustApply(t, s, &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 2}}})
	rerun := &journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 2}}}
	bind("other", "other")
	if _, _, err := s.Apply(rerun); !errors.Is(err, ErrConflict) {
		t.Errorf("rerun as a lost account: %v", err)
	}
	bind("alee", "alee")
	mustApply(t, s, rerun)
}

func TestLateRenewalSurvivesASnapshot(t *testing.T) {
	t.Parallel()
	s := New()
	issue := &journalv1.IdentityIssue{Role: "worker", Name: "w", Serial: "b", FromSerial: "a", IssuedAt: 1, ExpiresAt: 2, RenewableUntil: 3}
	mustApply(t, s, &journalv1.Entry{Op: &journalv1.Entry_Access{Access: &journalv1.Access{Op: &journalv1.Access_IdentityIssue{IdentityIssue: issue}}}})
	s, _ = throughSnapshot(t, s)
	if i := s.Access().Identity(IdentityName{"worker", "w"}); i.RenewableUntil != 3 || i.RenewedFrom != "a" {
		t.Errorf("%+v", i)
	}
}
