// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Backdate is how long before it is issued a certificate becomes valid, so that a machine
// whose clock is an hour late, as with a wrong time zone, can still connect. That is safe
// because nobody had the key earlier.
const Backdate = 2 * time.Hour

// Identity is the subject of a certificate.
type Identity struct {
	Cluster string
	Role    Role
	Name    string
	// Pool of a worker. Empty: none.
	Pool string
	// Groups of a user. The first is that of jobs that name none.
	Groups []string
	// Leads has the groups whose jobs the user may change. It is a subset of Groups.
	Leads []string
	// Serial of the certificate, in hexadecimal digits. Empty before there is
	// one.
	Serial string
	// Issued is when the certificate was made, to the second; NotAfter is when
	// it ends.
	Issued, NotAfter time.Time
}

// String returns role/name, the form shown to users.
func (id Identity) String() string {
	if id.Role == "" {
		return "nobody"
	}
	return string(id.Role) + "/" + id.Name
}

var (
	nameRE    = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)
	clusterRE = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9-]{0,62}$`)
)

// CheckName validates a name or a pool; what names it in the error.
func CheckName(what, name string) error {
	if !nameRE.MatchString(name) {
		return fmt.Errorf("%s %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", what, truncate(name))
	}
	return nil
}

// Check says what is wrong with an identity that is to be certified.
func (id Identity) Check() error {
	if !clusterRE.MatchString(id.Cluster) {
		return fmt.Errorf("cluster id %q: 1 to 63 letters, digits and '-'", truncate(id.Cluster))
	}
	if _, err := ParseRole(string(id.Role)); err != nil {
		return err
	}
	if err := CheckName("name", id.Name); err != nil {
		return err
	}
	if err := checkGroups(id.Role, id.Groups, id.Leads); err != nil {
		return err
	}
	if id.Pool == "" {
		return nil
	}
	if id.Role != Worker {
		return fmt.Errorf("pool %q: only workers belong to a pool, not role %s", truncate(id.Pool), id.Role)
	}
	return CheckName("pool", id.Pool)
}

// URI is the name in the certificate.
func (id Identity) URI() *url.URL {
	u := &url.URL{Scheme: "spiffe", Host: id.Cluster, Path: "/" + string(id.Role) + "/" + id.Name}
	if id.Pool != "" {
		u.RawQuery = url.Values{"pool": {id.Pool}}.Encode()
	}
	return u
}

// ParseURI parses an identity. It accepts only the canonical form that URI produces.
func ParseURI(u *url.URL) (Identity, error) {
	path := strings.Split(u.Path, "/")
	if u.Scheme != "spiffe" || len(path) != 3 || path[0] != "" {
		return Identity{}, fmt.Errorf("identity %q: want spiffe://CLUSTER/ROLE/NAME", truncate(u.String()))
	}
	id := Identity{Cluster: u.Host, Role: Role(path[1]), Name: path[2], Pool: u.Query().Get("pool")}
	if err := id.Check(); err != nil {
		return Identity{}, fmt.Errorf("identity %q: %w", truncate(u.String()), err)
	}
	if id.URI().String() != u.String() {
		return Identity{}, fmt.Errorf("identity %q: not in the form spiffe://CLUSTER/ROLE/NAME[?pool=POOL]", truncate(u.String()))
	}
	return id, nil
}

// ErrNoCertificate: the other end has shown none.
var ErrNoCertificate = errors.New("no certificate was shown")

// FromCertificate reads the identity of a certificate. It verifies nothing: the caller must have
// verified the chain.
func FromCertificate(c *x509.Certificate) (Identity, error) {
	if len(c.URIs) != 1 {
		return Identity{}, fmt.Errorf("the certificate names %d identities, want one", len(c.URIs))
	}
	if c.IsCA {
		return Identity{}, errors.New("the certificate is an authority's, not a member's")
	}
	id, err := ParseURI(c.URIs[0])
	if err != nil {
		return Identity{}, err
	}
	id.Groups, id.Leads = groupsOf(c.Subject)
	if err := checkGroups(id.Role, id.Groups, id.Leads); err != nil {
		return Identity{}, fmt.Errorf("the certificate of %s: %w", id, err)
	}
	id.Serial, id.Issued, id.NotAfter = FormatSerial(c.SerialNumber), c.NotBefore.Add(Backdate), c.NotAfter
	return id, nil
}

// FromState is the identity of the other end of a connection whose certificate
// the TLS configuration of this package has verified. An end that showed none
// gives ErrNoCertificate.
func FromState(cs tls.ConnectionState) (Identity, error) {
	if len(cs.PeerCertificates) == 0 {
		return Identity{}, ErrNoCertificate
	}
	if len(cs.VerifiedChains) == 0 {
		return Identity{}, errors.New("the certificate was not verified")
	}
	chain := cs.VerifiedChains[0]
	id, err := FromCertificate(chain[0])
	if err != nil {
		return Identity{}, err
	}
	return id, checkSameCluster(id, chain[len(chain)-1])
}

// checkSameCluster refuses an identity of another cluster than that of the CA which signed
// it.
func checkSameCluster(id Identity, root *x509.Certificate) error {
	cluster, err := clusterOf(root)
	if err != nil {
		return err
	}
	if cluster != id.Cluster {
		return fmt.Errorf("the certificate is of cluster %s, signed by the authority of %s", id.Cluster, cluster)
	}
	return nil
}

// clusterOf is the cluster of a CA.
func clusterOf(ca *x509.Certificate) (string, error) {
	if !ca.IsCA || len(ca.URIs) != 1 || ca.URIs[0].Scheme != "spiffe" || !clusterRE.MatchString(ca.URIs[0].Host) {
		return "", errors.New("the certificate is not that of a cluster's authority")
	}
	return ca.URIs[0].Host, nil
}

// FormatSerial writes a serial number as Identity.Serial has it.
func FormatSerial(n *big.Int) string { return fmt.Sprintf("%032x", n) }

// truncate keeps errors short whatever the input.
func truncate(s string) string { return text.Clip(s, 200) }
