// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

func TestAccessBesideAnOlderCoordinator(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.core.journal = older{r.core.journal, state.FormatLateRenewal - 1}
	do := func(e *journalv1.Entry, want error) {
		r.core.Do(r.wall(), e, func(_ state.Result, err error) {
			if !errors.Is(err, want) {
				t.Errorf("%v: %v, want %v", e, err, want)
			}
		})
		r.pump()
		r.commit()
	}
	hash := []byte("hash")
	for _, op := range []*journalv1.Access{
		{Op: &journalv1.Access_TokenCreate{TokenCreate: &journalv1.TokenCreate{Id: "t", SecretHash: hash, Role: "worker", ExpiresAt: 1 << 60}}},
		{Op: &journalv1.Access_TokenUse{TokenUse: &journalv1.TokenUse{Id: "t", SecretHash: hash, KeyHash: hash, Name: "joins", Serial: "a", RenewableUntil: 1}}},
		{Op: &journalv1.Access_IdentityIssue{IdentityIssue: &journalv1.IdentityIssue{Role: "worker", Name: "renews", Serial: "b", RenewableUntil: 1}}},
	} {
		do(&journalv1.Entry{Op: &journalv1.Entry_Access{Access: op}}, nil)
	}
	for _, name := range []string{"joins", "renews"} {
		if i := r.core.State().Access().Identity(state.IdentityName{Role: "worker", Name: name}); i == nil || i.RenewableUntil != 0 {
			t.Errorf("%s: %+v", name, i)
		}
	}
	do(&journalv1.Entry{Op: &journalv1.Entry_AccountBinding{AccountBinding: &journalv1.AccountBinding{User: "ann", UnixAccount: "ann"}}}, ErrFormat)
}
