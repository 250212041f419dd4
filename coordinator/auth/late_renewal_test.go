// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const day = 24 * time.Hour

// absentMember has joined as "w", and asks for renewal with that first certificate.
type absentMember struct {
	*cell
	id      pki.Identity
	request *volleyv1.RenewExpiredRequest
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func joinAndLeave(c *cell, role string) absentMember {
	key, err := pki.NewKey()
	failOn(c.t, err)
	csr, err := pki.NewRequest(key)
	failOn(c.t, err)
	token, _ := c.token(&volleyv1.CreateTokenRequest{Role: role})
	r, err := volleyv1.NewAuthServiceClient(c.stranger()).Join(c.t.Context(), join(token, csr, "w"))
	failOn(c.t, err)
	request := &volleyv1.RenewExpiredRequest{Csr: newCSR(c.t), Certificate: r.GetCertificates()[0]}
	request.Signature, err = pki.SignRenewal(&pki.Credential{Certificate: tls.Certificate{PrivateKey: key}}, request.GetCsr())
	failOn(c.t, err)
	return absentMember{c, parse(c.t, request.GetCertificate()), request}
}

func (m absentMember) renew() error {
	_, err := volleyv1.NewAuthServiceClient(m.stranger()).RenewExpired(m.t.Context(), m.request)
	return err
}

func (m absentMember) loseAnswer() { failOn(m.t, m.renew()) }

func (m absentMember) revoke() {
	_, err := volleyv1.NewAuthServiceClient(m.local(localToken)).Revoke(m.t.Context(), &volleyv1.RevokeRequest{Serial: m.id.Serial})
	failOn(m.t, err)
}

// rewriteRecord replaces what the state knows of the member.
func (m absentMember) rewriteRecord(serial string, issued time.Time, renewableUntil int64) {
	failOn(m.t, m.service.commitAccess(m.t.Context(), &journalv1.Access{Op: &journalv1.Access_IdentityIssue{IdentityIssue: &journalv1.IdentityIssue{
		Role: "worker", Name: "w", Serial: serial, IssuedAt: issued.UnixMilli(), ExpiresAt: issued.Add(day).UnixMilli(), RenewableUntil: renewableUntil,
	}}}))
}

func TestLateRenewal(t *testing.T) {
	t.Parallel()
	const lastHour = pki.MachineTTL + pki.LateRenewalDays*day - time.Hour
	byOldVersion := func(m absentMember) { m.rewriteRecord(m.id.Serial, m.id.Issued, 0) }
	for name, c := range map[string]struct {
		before  func(absentMember)
		away    time.Duration
		refusal string
	}{
		"weekend":             {nil, 3 * day, ""},
		"last hour":           {nil, lastHour, ""},
		"too late":            {nil, lastHour + 2*time.Hour, "too long ago"},
		"answers lost":        {func(m absentMember) { m.loseAnswer(); m.loseAnswer() }, 3 * day, ""},
		"restored backup":     {func(m absentMember) { m.rewriteRecord("older", m.id.Issued.Add(-day), pki.RenewableUntil(m.id)) }, 3 * day, ""},
		"name revoked":        {absentMember.revoke, lastHour, "was revoked"},
		"serial revoked":      {func(m absentMember) { m.loseAnswer(); m.revoke() }, lastHour, "was revoked"},
		"revoked, readmitted": {func(m absentMember) { m.revoke(); joinAndLeave(m.cell, "worker") }, lastHour, "was revoked"},
		"name given away":     {func(m absentMember) { m.advance(2 * day); joinAndLeave(m.cell, "worker") }, day, "has a newer one"},
		"old version":         {byOldVersion, day + time.Hour, "before all coordinators were upgraded"},
		"forgotten":           {byOldVersion, 3 * day, "does not know it"},
		"another request":     {func(m absentMember) { m.request.Csr = newCSR(m.t) }, 3 * day, "not signed"},
		"another cluster":     {func(m absentMember) { m.request.Certificate = newCell(m.t, nil).ca.Certificate().Raw }, 3 * day, "not of this cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := joinAndLeave(newCell(t, nil), "worker")
			if c.before != nil {
				c.before(m)
			}
			m.advance(c.away)
			m.service.purgeExpired(t.Context())
			err := m.renew()
			wantCode(t, m.auth.checkNotRevokedOrExpired(m.id), codes.Unauthenticated, "")
			if c.refusal == "" {
				failOn(t, err)
			} else if !isAuthError(err) || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%v, want %q", err, c.refusal)
			}
		})
	}
}

func TestOnlyWorkersRenewLate(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"admin", "coordinator"} {
		m := joinAndLeave(newCell(t, nil), role)
		m.advance(pki.Role(role).TTL() + time.Hour)
		wantCode(t, m.renew(), codes.Unauthenticated, "")
	}
}
