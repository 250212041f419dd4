// SPDX-License-Identifier: Apache-2.0

package api

import (
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/health"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestCertificateFacts(t *testing.T) {
	t.Parallel()
	issue := func(role, name string, ends int64) *journalv1.Access {
		op := &journalv1.IdentityIssue{Role: role, Name: name, Serial: name, IssuedAt: 1, ExpiresAt: ends}
		return &journalv1.Access{Op: &journalv1.Access_IdentityIssue{IdentityIssue: op}}
	}
	st := state.New()
	for _, change := range []*journalv1.Access{
		issue("admin", "a1", 200), issue("admin", "a2", 100), issue("admin", "a3", 300), issue("operator", "b1", 400), issue("worker", "c1", 500),
		{Op: &journalv1.Access_IdentityRevoke{IdentityRevoke: &journalv1.IdentityRevoke{Serial: "a3", KeepUntil: 300}}},
	} {
		if _, _, err := st.Apply(&journalv1.Entry{Op: &journalv1.Entry_Access{Access: change}}); err != nil {
			t.Fatal(err)
		}
	}
	f := &health.Facts{Nodes: []health.Node{{Node: &volleyv1.Node{Name: "c1"}}, {Node: &volleyv1.Node{Name: "b1"}}}}
	addCertificateFacts(f, st.Access())
	if got := [3]int64{f.LastAdmin.Ends, f.Nodes[0].Certificate.Ends, f.Nodes[1].Certificate.Ends}; got != [3]int64{200, 500, 0} {
		t.Errorf("the certificates of the last admin and the two nodes end at %v", got)
	}
}
