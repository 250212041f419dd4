// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/tls"
	"crypto/x509"
	"sync"

	"github.com/volley-batch/volley/internal/cluster/pki"
)

// maxCachedIdentities bounds the certificates that an identityCache keeps in memory.
const maxCachedIdentities = 1024

// identityCache remembers what verified certificates say, since reading that twice for each call
// was a tenth of the cost of a submit. Revocation and expiry are not its business: they are checked
// at every call. It is safe for concurrent use.
type identityCache struct {
	mu      sync.Mutex
	byChain map[chainEnds]pki.Identity
}

// chainEnds is all that pki.FromState reads. A connection has the same pointers at every call.
type chainEnds struct{ leaf, root *x509.Certificate }

// identityOf is pki.FromState. The lists in the result must not be written to.
func (c *identityCache) identityOf(cs tls.ConnectionState) (pki.Identity, error) {
	if len(cs.PeerCertificates) == 0 || len(cs.VerifiedChains) == 0 {
		return pki.FromState(cs)
	}
	chain := cs.VerifiedChains[0]
	key := chainEnds{chain[0], chain[len(chain)-1]}
	c.mu.Lock()
	id, ok := c.byChain[key]
	c.mu.Unlock()
	if ok {
		return id, nil
	}
	id, err := pki.FromState(cs)
	if err != nil {
		return id, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byChain == nil || len(c.byChain) >= maxCachedIdentities {
		c.byChain = map[chainEnds]pki.Identity{}
	}
	c.byChain[key] = id
	return id, nil
}
