// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"slices"
	"time"
)

// FirstAdmin is the name of the admin that a cluster is created with.
const FirstAdmin = "admin"

// NewAdminToken returns a token for FirstAdmin that needs no call to create. Its id holds its end in Unix seconds,
// and its secret is derived from that id and the authority's key, so every coordinator can check it.
func NewAdminToken(ca *CA, expires time.Time) (Token, error) {
	id := make([]byte, idSize)
	_, _ = rand.Read(id) // it does not fail
	binary.BigEndian.PutUint32(id, uint32(expires.Unix()))
	return deriveAdminToken(ca, id)
}

// VerifyAdminToken reports whether NewAdminToken has made a token, and returns its end.
func VerifyAdminToken(ca *CA, id string, secret []byte) (expires time.Time, ok bool) {
	raw, err := tokenIDCode.WithPadding(base32.NoPadding).DecodeString(id)
	if err != nil || len(raw) != idSize {
		return time.Time{}, false
	}
	want, err := deriveAdminToken(ca, raw)
	// Several texts decode to the same bytes, and each would count as an unused token.
	if err != nil || want.ID != id || subtle.ConstantTimeCompare(want.Secret, secret) != 1 {
		return time.Time{}, false
	}
	return time.Unix(int64(binary.BigEndian.Uint32(raw)), 0), true
}

func deriveAdminToken(ca *CA, id []byte) (Token, error) {
	secret, err := ca.DeriveKey(fmt.Sprintf("volley admin token v1 %x", id))
	if err != nil {
		return Token{}, err
	}
	return tokenFromBytes(slices.Concat(id, secret), ca.Fingerprint()), nil
}
