// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Token is a join token: the right to one certificate, and the way to know the
// cluster that gives it. Its text is
//
//	volley1.<id>.<secret>.<fingerprint of the authority and check>
//
// The checksum covers everything before it, so that a typo is distinguished from an unknown token.
type Token struct {
	// ID names the token for people; it is not secret.
	ID     string
	Secret []byte
	CA     Fingerprint
}

const (
	tokenPrefix = "volley1"
	idSize      = 6
	secretSize  = 24
	checkSize   = 6
)

var (
	tokenIDRE    = lazyregexp.New(`^[a-z2-7]{10}$`)
	tokenIDCode  = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567")
	tokenEncoder = base64.RawURLEncoding.Strict()
)

// ErrToken: what was given is no token, or one that was not copied whole.
var ErrToken = errors.New("not a join token, or not copied as it was printed")

// NewToken makes a token of a cluster.
func NewToken(ca Fingerprint) Token {
	b := make([]byte, idSize+secretSize)
	// crypto/rand.Read does not fail: it ends the program instead.
	_, _ = rand.Read(b)
	return tokenFromBytes(b, ca)
}

func tokenFromBytes(b []byte, ca Fingerprint) Token {
	return Token{ID: strings.TrimRight(tokenIDCode.EncodeToString(b[:idSize]), "="), Secret: b[idSize : idSize+secretSize], CA: ca}
}

// Text returns the full token, including its secret.
func (t Token) Text() string {
	head := tokenPrefix + "." + t.ID + "." + tokenEncoder.EncodeToString(t.Secret) + "."
	return head + tokenEncoder.EncodeToString(append(t.CA[:], tokenChecksum(head, t.CA)...))
}

func tokenChecksum(head string, ca Fingerprint) []byte {
	sum := sha256.Sum256(append([]byte(head), ca[:]...))
	return sum[:checkSize]
}

// String names the token without its secret, so that it can stand in a log.
func (t Token) String() string { return tokenPrefix + "." + t.ID + ".…" }

// LogValue is String.
func (t Token) LogValue() slog.Value { return slog.StringValue(t.String()) }

// Hash is what the cluster keeps of the secret. It needs no salt and no slow
// function: the secret is random and long, so nobody can try them all.
func (t Token) Hash() []byte { return HashSecret(t.Secret) }

// HashSecret is Hash of a secret that came over the wire.
func HashSecret(secret []byte) []byte {
	sum := sha256.Sum256(append([]byte("volley join token\x00"), secret...))
	return sum[:]
}

// ParseToken reads the text of a token. Its errors are ErrToken and do not
// repeat what was given.
func ParseToken(text string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(text), ".")
	if len(parts) != 4 || parts[0] != tokenPrefix {
		return Token{}, fmt.Errorf("%w: want volley1.ID.SECRET.FINGERPRINT", ErrToken)
	}
	if !tokenIDRE.MatchString(parts[1]) {
		return Token{}, fmt.Errorf("%w: the second part, its id, is damaged", ErrToken)
	}
	t := Token{ID: parts[1]}
	var err error
	if t.Secret, err = tokenEncoder.DecodeString(parts[2]); err != nil || len(t.Secret) != secretSize {
		return Token{}, fmt.Errorf("%w: the third part, its secret, is damaged", ErrToken)
	}
	tail, err := tokenEncoder.DecodeString(parts[3])
	if err != nil || len(tail) != len(t.CA)+checkSize {
		return Token{}, fmt.Errorf("%w: the last part, the fingerprint, is damaged", ErrToken)
	}
	copy(t.CA[:], tail)
	if t.Text() != strings.TrimSpace(text) {
		return Token{}, fmt.Errorf("%w: its checksum does not match", ErrToken)
	}
	return t, nil
}
