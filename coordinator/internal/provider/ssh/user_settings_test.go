// SPDX-License-Identifier: Apache-2.0

package ssh

import (
	"strings"
	"testing"
)

func TestCipherOptions(t *testing.T) {
	t.Parallel()
	const middle = "aes128-ctr,aes192-ctr,aes256-ctr,aes128-gcm@openssh.com"
	for name, c := range map[string]struct {
		ciphers string
		hasAES  bool
		want    string
	}{
		"the default":         {slowCipher + "," + middle + "," + fastCipher, true, "-oCiphers=" + fastCipher + "," + slowCipher + "," + middle},
		"no AES instructions": {slowCipher + "," + middle + "," + fastCipher, false, ""},
		"the user's list":     {slowCipher + "," + fastCipher, true, ""},
		"the user's order":    {middle + "," + slowCipher + "," + fastCipher, true, ""},
		"ssh has not said":    {"", true, ""},
	} {
		if got := strings.Join(cipherOptions(map[string]string{"ciphers": c.ciphers}, c.hasAES), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestCopyOnAHostIsNamedByItsPath(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/home/a/.cache/volley/bin/0123456789abcdef01234567/volley": "0123456789abcdef01234567",
		"/home/a/volley/bin/0123/volley":                            "",
		"/usr/bin/volley":                                           "",
	} {
		if got := nameOfCopy(path); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
