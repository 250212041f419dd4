// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestBindingOutlivesCertificates(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	admin := volleyv1.NewAuthServiceClient(c.local(localToken))
	bind := func(user, account string) error {
		_, err := admin.BindAccount(t.Context(), &volleyv1.BindAccountRequest{User: user, UnixAccount: account})
		return err
	}
	joinAsAnn := func(role, nameInToken string) error {
		token, _ := c.token(&volleyv1.CreateTokenRequest{Role: role, Name: nameInToken})
		_, err := volleyv1.NewAuthServiceClient(c.stranger()).Join(t.Context(), join(token, newCSR(t), "ann"))
		return err
	}
	wantList := func(want string) {
		t.Helper()
		r, err := admin.ListIdentities(t.Context(), &volleyv1.ListIdentitiesRequest{All: true})
		failOn(t, err)
		var got []string
		for _, id := range r.GetIdentities() {
			got = append(got, id.GetRole()+"/"+id.GetName()+"="+id.GetUnixAccount())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	wantCode(t, bind("ann", "root"), codes.InvalidArgument, "account root: it is a system account")
	wantCode(t, bind("", "alee"), codes.InvalidArgument, "")
	failOn(t, bind("ann", "alee"))
	failOn(t, joinAsAnn("submitter", "ann"))
	failOn(t, joinAsAnn("worker", ""))
	wantList("submitter/ann=alee worker/ann=")

	c.advance(100 * day)
	wantCode(t, joinAsAnn("submitter", ""), codes.AlreadyExists, "")
	wantList("/ann=alee")
	failOn(t, bind("ann", ""))
	failOn(t, joinAsAnn("submitter", ""))
	wantList("submitter/ann=")
}
