// SPDX-License-Identifier: Apache-2.0

package api

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/health"
	"github.com/volley-batch/volley/internal/cluster/pki"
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
	addCertificateFacts(f, st.Access(), nil)
	if got := [3]int64{f.LastAdmin.Ends, f.Nodes[0].Certificate.Ends, f.Nodes[1].Certificate.Ends}; got != [3]int64{200, 500, 0} {
		t.Errorf("the certificates of the last admin and the two nodes end at %v", got)
	}
}

func TestFirstAdminCountsBeforeTheStateListsIt(t *testing.T) {
	t.Parallel()
	founders := []pki.Identity{{Role: pki.Admin, Name: "admin", Serial: "first", Issued: time.UnixMilli(1000), NotAfter: time.UnixMilli(9000)}}
	revoke := func(op *journalv1.IdentityRevoke) *journalv1.Access {
		return &journalv1.Access{Op: &journalv1.Access_IdentityRevoke{IdentityRevoke: op}}
	}
	renewal := &journalv1.IdentityIssue{Role: "admin", Name: "admin", Serial: "second", IssuedAt: 2000, ExpiresAt: 5000}
	for name, tt := range map[string]struct {
		change *journalv1.Access
		want   health.Validity
	}{
		"new cluster":       {nil, health.Validity{Issued: 1000, Ends: 9000}},
		"renewed":           {&journalv1.Access{Op: &journalv1.Access_IdentityIssue{IdentityIssue: renewal}}, health.Validity{Issued: 2000, Ends: 5000}},
		"revoked by name":   {revoke(&journalv1.IdentityRevoke{Role: "admin", Name: "admin", KeepUntil: 9000}), health.Validity{}},
		"revoked by serial": {revoke(&journalv1.IdentityRevoke{Serial: "first", KeepUntil: 9000}), health.Validity{}},
	} {
		st := state.New()
		if tt.change != nil {
			if _, _, err := st.Apply(&journalv1.Entry{Op: &journalv1.Entry_Access{Access: tt.change}}); err != nil {
				t.Fatal(err)
			}
		}
		var f health.Facts
		addCertificateFacts(&f, st.Access(), founders)
		if f.LastAdmin != tt.want {
			t.Errorf("%s: the last admin's login is %+v, want %+v", name, f.LastAdmin, tt.want)
		}
	}
}
