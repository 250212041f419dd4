// SPDX-License-Identifier: Apache-2.0

package awsbatch

import "sync"

// maxSigningKeys bounds a signingKeyCache. A client needs one a day for each service.
const maxSigningKeys = 4096

// signingKeyName is all that a signing key depends on: a secret follows from the id of its key, or is sealed in it.
type signingKeyName struct {
	scope        credentialScope
	sealedSecret string
}

// signingKeyCache keeps signing keys, each of which takes six HMACs to derive. It does not say whether an access key
// is still valid. The zero value is empty.
type signingKeyCache struct {
	mu   sync.Mutex
	keys map[signingKeyName][]byte
}

// get returns nil if the key is not there. It must not be written to.
func (c *signingKeyCache) get(name signingKeyName) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys[name]
}

// put takes a key with which a request was signed, so that strangers cannot displace the others.
func (c *signingKeyCache) put(name signingKeyName, key []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys == nil || len(c.keys) >= maxSigningKeys {
		c.keys = map[signingKeyName][]byte{}
	}
	name.scope = name.scope.clone()
	c.keys[name] = key
}
