// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/clock"
	"github.com/volley-batch/volley/internal/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// registerInterval is how often registerCertificates checks.
const registerInterval = 2 * time.Second

// registerCertificates adds certificates to the cluster's list of identities that were not
// issued through it: those that the cluster was created with, and one that this
// coordinator signed for itself while no leader could be asked. A certificate that is not
// in the list cannot be revoked. It runs until ctx ends.
func (s *Server) registerCertificates(ctx context.Context) {
	dir, _ := s.cfg.TLS.(*pki.Dir)
	told := ""
	for {
		if err := s.registerMissing(ctx, dir); err != nil && ctx.Err() == nil && told != err.Error() {
			told = err.Error()
			s.cfg.Logger.Warn("the certificate of this coordinator is not listed yet; trying again", "error", err)
		}
		if clock.Sleep(ctx, registerInterval) != nil {
			return
		}
	}
}

// registerMissing checks the list once.
func (s *Server) registerMissing(ctx context.Context, dir *pki.Dir) error {
	c, err := s.cfg.TLS.Current()
	if err != nil {
		return err
	}
	var missing []pki.Identity
	own := false
	now := time.Now()
	look := func(st *state.State) {
		missing, own = nil, false
		for _, id := range s.founders() {
			if st.Access().Identity(state.IdentityName{Role: string(id.Role), Name: id.Name}) == nil && now.Before(id.NotAfter) {
				missing = append(missing, id)
			}
		}
		m := st.Access().Identity(state.IdentityName{Role: string(c.Identity.Role), Name: c.Identity.Name})
		own = m == nil || m.Serial != c.Identity.Serial && m.Issued <= c.Identity.Issued.UnixMilli()
	}
	if err := s.engine.ViewLocal(ctx, look); err != nil {
		return nil // the journal is being opened again
	}
	switch {
	case !own && len(missing) == 0:
		return nil
	case s.engine.Leading():
		if own {
			missing = append(missing, c.Identity)
		}
		for _, id := range missing {
			_, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Access{Access: &journalv1.Access{Op: &journalv1.Access_IdentityIssue{IdentityIssue: &journalv1.IdentityIssue{
				Role: string(id.Role), Name: id.Name, Pool: id.Pool, Serial: id.Serial,
				IssuedAt: id.Issued.UnixMilli(), ExpiresAt: id.NotAfter.UnixMilli(),
			}}}}})
			if err != nil {
				return fmt.Errorf("list %s: %w", id, err)
			}
		}
		return nil
	case !own || dir == nil, s.leader().Addr == "":
		return nil // the founders are the leader's affair, and there is none at first
	}
	// From the leader, which lists what it signs.
	return (&pki.Renewer{Dir: dir, Sign: s.askLeader}).RenewNow(ctx)
}

// founders are listed by the coordinator that was made with them.
func (s *Server) founders() []pki.Identity {
	if s.cfg.Cluster == nil {
		return nil
	}
	return s.cfg.Cluster.Founders
}

// askLeader renews a certificate.
func (s *Server) askLeader(ctx context.Context, csr []byte) (chain, roots []*x509.Certificate, err error) {
	l := s.leader()
	if l.Here || l.Addr == "" {
		return nil, nil, errors.New("no other coordinator leads")
	}
	conn, err := s.forward.Conn(l.Addr)
	if err != nil {
		return nil, nil, err
	}
	r, err := volleyv1.NewAuthServiceClient(conn).Renew(ctx, &volleyv1.RenewRequest{Csr: csr})
	if err != nil {
		return nil, nil, err
	}
	for _, l := range []struct {
		from [][]byte
		to   *[]*x509.Certificate
	}{{r.GetCertificates(), &chain}, {r.GetAuthorities(), &roots}} {
		for _, der := range l.from {
			c, err := x509.ParseCertificate(der)
			if err != nil {
				return nil, nil, err
			}
			*l.to = append(*l.to, c)
		}
	}
	return chain, roots, nil
}
