// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestGroups follows groups from the token to the certificate and its renewal.
func TestGroups(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	groups, leads := []string{"vision", "audio"}, []string{"audio"} // not sorted: the first is the default
	check := func(what string, gotGroups, gotLeads []string) {
		t.Helper()
		if !slices.Equal(gotGroups, groups) || !slices.Equal(gotLeads, leads) {
			t.Errorf("%s: in %v, leads %v", what, gotGroups, gotLeads)
		}
	}
	token, made := c.token(&volleyv1.CreateTokenRequest{Role: "submitter", Name: "ann", Groups: groups, Leads: leads})
	check("token", made.GetGroups(), made.GetLeads())
	joined, err := volleyv1.NewAuthServiceClient(c.stranger()).Join(t.Context(), join(token, newCSR(t), ""))
	if err != nil {
		t.Fatal(err)
	}
	id := parse(t, joined.GetCertificates()[0])
	check("certificate", id.Groups, id.Leads)
	if got := id.URI().String(); got != "spiffe://test-cluster/submitter/ann" {
		t.Errorf("older programs refuse %s", got)
	}
	conn, _ := c.as(id)
	me, err := volleyv1.NewAuthServiceClient(conn).WhoAmI(t.Context(), &volleyv1.WhoAmIRequest{})
	if err != nil {
		t.Fatal(err)
	}
	check("WhoAmI", me.GetIdentity().GetGroups(), me.GetIdentity().GetLeads())

	earlier, _ := c.as(pki.Identity{Role: pki.Submitter, Name: "ann", Groups: []string{"ops"}})
	renewed, err := volleyv1.NewAuthServiceClient(earlier).Renew(t.Context(), &volleyv1.RenewRequest{Csr: newCSR(t)})
	if err != nil {
		t.Fatal(err)
	}
	id = parse(t, renewed.GetCertificates()[0])
	check("renewal of an earlier certificate", id.Groups, id.Leads)
	all, err := volleyv1.NewAuthServiceClient(c.local(localToken)).ListIdentities(t.Context(), &volleyv1.ListIdentitiesRequest{Role: "submitter"})
	if err != nil || len(all.GetIdentities()) != 1 {
		t.Fatal(all, err)
	}
	check("listing", all.GetIdentities()[0].GetGroups(), all.GetIdentities()[0].GetLeads())
}

func TestRefusedGroups(t *testing.T) {
	t.Parallel()
	admin := volleyv1.NewAuthServiceClient(newCell(t, nil).local(localToken))
	var many []string
	for i := range 17 {
		many = append(many, fmt.Sprint("g", i))
	}
	for want, req := range map[string]*volleyv1.CreateTokenRequest{
		"only people":    {Role: "worker", Groups: []string{"a"}},
		`group "@a"`:     {Role: "submitter", Groups: []string{"@a"}},
		`group ""`:       {Role: "submitter", Groups: []string{""}},
		"1 to 64":        {Role: "submitter", Groups: []string{strings.Repeat("a", 65)}},
		"named twice":    {Role: "submitter", Groups: []string{"a", "a"}},
		"at most 16":     {Role: "submitter", Groups: many},
		"be a member":    {Role: "submitter", Groups: []string{"a"}, Leads: []string{"b"}},
		"role submitter": {Role: "viewer", Groups: []string{"a"}, Leads: []string{"a"}},
	} {
		if _, err := admin.CreateToken(t.Context(), req); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", req, err, want)
		}
	}
}

// TestChosenNames: a token without a name must not make its holder the owner of somebody's jobs.
func TestChosenNames(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	joinAs := func(role, tokenName, name string) error {
		token, _ := c.token(&volleyv1.CreateTokenRequest{Role: role, Name: tokenName})
		_, err := volleyv1.NewAuthServiceClient(c.stranger()).Join(t.Context(), join(token, newCSR(t), name))
		return err
	}
	job := &journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "j", Run: "true"}, Size: 1, User: "bob"}
	if _, err := c.engine.Do(t.Context(), &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: job}}); err != nil {
		t.Fatal(err)
	}
	wantCode(t, joinAs("submitter", "", "ann"), codes.OK, "")
	wantCode(t, joinAs("viewer", "", "ann"), codes.AlreadyExists, "")
	wantCode(t, joinAs("submitter", "", "bob"), codes.AlreadyExists, "the name is taken: bob has jobs; choose another, or ask for a token with --name bob")
	wantCode(t, joinAs("submitter", "bob", ""), codes.OK, "")
	wantCode(t, joinAs("operator", "ann", ""), codes.OK, "")
	wantCode(t, joinAs("worker", "", "ann"), codes.OK, "")
}
