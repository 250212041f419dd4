// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestAdminToken(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	newToken := func(ca *pki.CA) pki.Token {
		token, err := pki.NewAdminToken(ca, c.now().Add(time.Hour))
		failOn(t, err)
		return token
	}
	login := func(token pki.Token, name string) error {
		r, err := volleyv1.NewAuthServiceClient(c.stranger()).Join(t.Context(), join(token, newCSR(t), name))
		if err != nil {
			return err
		}
		return c.auth.authorize(tokens+"CreateToken", Caller{Identity: parse(t, r.GetCertificates()[0])})
	}
	_, err := volleyv1.NewAuthServiceClient(c.local(localToken)).Revoke(t.Context(), &volleyv1.RevokeRequest{Role: "admin", Name: "admin"})
	failOn(t, err)
	token := newToken(c.ca)
	wantCode(t, login(newToken(newCell(t, nil).ca), ""), codes.Unauthenticated, "")
	wantCode(t, login(token, "ann"), codes.PermissionDenied, `the token is for the name "admin", not "ann"`)
	failOn(t, login(token, ""))
	wantCode(t, login(token, ""), codes.PermissionDenied, "the token was used already")

	respelled := token
	respelled.ID += "\n"
	wantCode(t, login(respelled, ""), codes.Unauthenticated, "")

	c.advance(3 * day)
	c.service.purgeExpired(t.Context())
	wantCode(t, login(token, ""), codes.PermissionDenied, "the token has expired")
	token.ID = newToken(c.ca).ID
	wantCode(t, login(token, ""), codes.Unauthenticated, "")
}
