// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestToken(t *testing.T) {
	t.Parallel()
	token := NewToken(Fingerprint{1, 2, 3})
	got, err := ParseToken("  " + token.Text() + "\n")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(token, got); diff != "" {
		t.Error(diff)
	}
	if other := NewToken(token.CA); other.ID == token.ID || string(other.Hash()) == string(token.Hash()) {
		t.Error("two tokens are alike")
	}
}

// Whatever character is wrong, and wherever one is missing or too many, it is
// said that the token was not copied well.
func TestTokenTypos(t *testing.T) {
	t.Parallel()
	text := NewToken(Fingerprint{1, 2, 3}).Text()
	for i := range text {
		for _, bad := range []string{text[:i] + text[i+1:], text[:i] + "A" + text[i+1:], text[:i] + "." + text[i+1:], text[:i] + "a" + text[i:], text[:i]} {
			if bad == text {
				continue
			}
			if _, err := ParseToken(bad); !errors.Is(err, ErrToken) {
				t.Fatalf("%q in place of %q: %v", bad, text, err)
			}
		}
	}
}

func TestTokenHidesItsSecret(t *testing.T) {
	t.Parallel()
	token := NewToken(Fingerprint{})
	secret := strings.Split(token.Text(), ".")[2]
	var b strings.Builder
	slog.New(slog.NewTextHandler(&b, nil)).Info("joins", "token", token)
	if text := fmt.Sprint(token, b.String()); strings.Contains(text, secret) || !strings.Contains(text, token.ID) {
		t.Errorf("printed as %q", text)
	}
	_, err := ParseToken(token.Text() + "x")
	if err == nil || strings.Contains(err.Error(), secret) {
		t.Errorf("error %v", err)
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(NewToken(Fingerprint{7}).Text())
	f.Add("volley1...")
	f.Add("volley1.aaaaaaaaaa.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA.")
	f.Fuzz(func(t *testing.T, text string) {
		token, err := ParseToken(text)
		if err == nil && token.Text() != strings.TrimSpace(text) {
			t.Errorf("%q was taken for %q", text, token.Text())
		}
	})
}

func FuzzParseRequest(f *testing.F) {
	key, err := NewKey()
	if err != nil {
		f.Fatal(err)
	}
	der, err := NewRequest(key)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(der)
	f.Add([]byte{0x30, 0x80})
	f.Fuzz(func(_ *testing.T, der []byte) {
		pub, err := ParseRequest(der)
		if (pub == nil) == (err == nil) {
			panic("neither a key nor an error, or both")
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"))
	f.Fuzz(func(_ *testing.T, data []byte) { _, _, _ = decodePEM(data) })
}

// FuzzParseURI: an identity has one spelling, and no other is read.
func FuzzParseURI(f *testing.F) {
	f.Add("spiffe://c/worker/w?pool=p")
	f.Add("spiffe://c/admin/ann")
	f.Add("spiffe://C/admin/%61nn")
	f.Add("spiffe://u@c:1/admin/ann#x")
	f.Add("https://c/admin/ann")
	f.Fuzz(func(t *testing.T, text string) {
		u, err := url.Parse(text)
		if err != nil {
			return
		}
		id, err := ParseURI(u)
		if err != nil {
			return
		}
		if id.Check() != nil || id.URI().String() != u.String() {
			t.Errorf("%q is read as %+v", text, id)
		}
	})
}
