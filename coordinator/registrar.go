// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// certRegistrar adds certificates to the cluster's list of identities that were
// not issued through it: those that the cluster was created with, and one that
// this coordinator signed for itself while there was no leader. A certificate
// that is not in the list cannot be revoked.
type certRegistrar struct {
	engine *engine.Engine
	peers  *peerGroup
	tls    pki.Source
	// founders is set on the coordinator that created the cluster.
	founders []pki.Identity
	log      *slog.Logger
}

// registerInterval is how often certRegistrar checks.
const registerInterval = 2 * time.Second

// run registers missing certificates until ctx ends.
func (cr *certRegistrar) run(ctx context.Context) {
	dir, _ := cr.tls.(*pki.Dir)
	told := ""
	firstElection := cr.engine.Leads() // a new cluster lists its founders as soon as it can
	for {
		if err := cr.registerMissing(ctx, dir); err != nil && ctx.Err() == nil && told != err.Error() {
			told = err.Error()
			cr.log.Warn("this coordinator's certificate is not registered yet; retrying", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-firstElection:
			firstElection = nil
		case <-time.After(registerInterval):
		}
	}
}

// registerMissing checks the list once.
func (cr *certRegistrar) registerMissing(ctx context.Context, dir *pki.Dir) error {
	c, err := cr.tls.Current()
	if err != nil {
		return err
	}
	var missing []pki.Identity
	own := false
	now := time.Now()
	look := func(st *state.State) {
		missing, own = nil, false
		for _, id := range cr.founders {
			if st.Access().Identity(state.IdentityName{Role: string(id.Role), Name: id.Name}) == nil && now.Before(id.NotAfter) {
				missing = append(missing, id)
			}
		}
		m := st.Access().Identity(state.IdentityName{Role: string(c.Identity.Role), Name: c.Identity.Name})
		own = m == nil || m.Serial != c.Identity.Serial && m.Issued <= c.Identity.Issued.UnixMilli()
	}
	if err := cr.engine.ViewLocal(ctx, look); err != nil {
		return nil // the journal is being reopened
	}
	switch {
	case !own && len(missing) == 0:
		return nil
	case cr.engine.Leading():
		if own {
			missing = append(missing, c.Identity)
		}
		for _, id := range missing {
			_, err := cr.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Access{Access: &journalv1.Access{Op: &journalv1.Access_IdentityIssue{IdentityIssue: &journalv1.IdentityIssue{
				Role: string(id.Role), Name: id.Name, Pool: id.Pool, Serial: id.Serial,
				IssuedAt: id.Issued.UnixMilli(), ExpiresAt: id.NotAfter.UnixMilli(),
			}}}}})
			if err != nil {
				return fmt.Errorf("list %s: %w", id, err)
			}
		}
		return nil
	case !own || dir == nil, cr.peers.leader().Addr == "":
		return nil // only the leader registers founders, and at first there is no leader
	}
	// Renew through the leader, which registers what it signs.
	return (&pki.Renewer{Dir: dir, Sign: cr.renewAtLeader}).RenewNow(ctx)
}

// renewAtLeader asks the leader for a new certificate.
func (cr *certRegistrar) renewAtLeader(ctx context.Context, csr []byte) (chain, roots []*x509.Certificate, err error) {
	l := cr.peers.leader()
	if l.Here || l.Addr == "" {
		return nil, nil, errors.New("no other coordinator leads")
	}
	conn, err := cr.peers.forward.Conn(l.Addr)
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
