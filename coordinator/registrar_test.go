// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"maps"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
)

// TestEnlist: coordinators whose certificates nobody was asked for, and the first
// admin, are listed as if they had joined, with the certificates that they use.
//
//test:system
func TestEnlist(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	ca := c.secure()
	admin, err := c.identity(ca, pki.Identity{Role: pki.Admin, Name: "admin"}).Current()
	if err != nil {
		t.Fatal(err)
	}
	for i := range three {
		c.conf[i].Cluster.Founders = []pki.Identity{admin.Identity}
	}
	c.startAll()
	every(t, "all are listed", func() bool {
		want := map[string]string{"admin/admin": admin.Identity.Serial}
		for i := range three {
			cur, err := c.conf[i].TLS.Current()
			if err != nil {
				t.Fatal(err)
			}
			want[cur.Identity.String()] = cur.Identity.Serial
		}
		for i := range three {
			got := map[string]string{}
			// It fails while the journal is opened again.
			_ = c.server(i).engine.ViewLocal(limit(t), func(st *state.State) {
				for _, m := range st.Access().Identities() {
					got[m.String()] = m.Serial
				}
			})
			if !maps.Equal(got, want) {
				return false
			}
		}
		return true
	})
	// That is all: nobody goes on renewing what is listed.
	before := map[string]string{}
	for i := range three {
		cur, err := c.conf[i].TLS.Current()
		if err != nil {
			t.Fatal(err)
		}
		before[cur.Identity.String()] = cur.Identity.Serial
		dir, _ := c.conf[i].TLS.(*pki.Dir)
		if err := c.server(i).registrar.registerMissing(limit(t), dir); err != nil {
			t.Error(err)
		}
		cur, err = c.conf[i].TLS.Current()
		if err != nil || before[cur.Identity.String()] != cur.Identity.Serial {
			t.Errorf("%s is renewed again: %v", cur.Identity, err)
		}
	}
}
