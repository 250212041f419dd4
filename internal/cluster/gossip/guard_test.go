// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"net"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// sealed is a message of a holder of the key, in a format of his choice.
func sealed(t *testing.T, key []byte, format byte, plain, auth []byte) []byte {
	t.Helper()
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	nonce := make([]byte, gcm.NonceSize())
	return gcm.Seal(append([]byte{format}, nonce...), nonce, plain, auth)
}

// TestForgedByMember sends what ends a bare memberlist: with the right key.
func TestForgedByMember(t *testing.T) {
	key := NewKey()
	a := opened(t, "a", key, nil)
	label := []byte("cluster-1")
	head := append([]byte{labelMark, byte(len(label))}, label...)
	padding := bytes.Repeat([]byte{255}, 32)

	udp, err := net.Dial("udp", a.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for _, p := range [][]byte{
		sealed(t, key, 0, padding, label),
		sealed(t, key, 1, nil, label),
		sealed(t, key, 1, []byte{7, 255, 0, 0}, label), // a compound that is cut off
	} {
		if _, err := udp.Write(append(bytes.Clone(head), p...)); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range []struct {
		format byte
		plain  []byte
	}{{0, padding}, {1, nil}, {1, []byte{6}}, {1, []byte{99, 1}}} {
		conn, err := net.Dial("tcp", a.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		frame := binary.BigEndian.AppendUint32([]byte{encryptMark}, uint32(cipherOverhead+len(m.plain)))
		frame = append(frame, sealed(t, key, m.format, m.plain, append(bytes.Clone(frame), label...))...)
		// One byte at a time, too: the guard must not depend on how it is cut.
		for _, b := range append(bytes.Clone(head), frame...) {
			if _, err := conn.Write([]byte{b}); err != nil {
				break // refused already
			}
		}
		_, _ = conn.Read(make([]byte, 100))
		conn.Close()
	}
	friend := opened(t, "friend", key, func(c *Config) { c.Seeds = []string{a.Addr().String()} })
	waittest.Until(t, "a friend joins", func() bool { return count(a, Alive) == 2 && count(friend, Alive) == 2 })
}

func FuzzSniffer(f *testing.F) {
	f.Add([]byte{labelMark, 1, 'c', encryptMark, 0, 0, 0, 30, 1, 2}, uint8(1))
	f.Add([]byte{encryptMark, 0, 0, 0, 29, 1}, uint8(3))
	f.Fuzz(func(t *testing.T, b []byte, step uint8) {
		var whole, cut streamValidator
		want := whole.check(b) == nil
		got := true
		for rest := b; len(rest) > 0 && got; {
			n := min(len(rest), int(step%7)+1)
			got = cut.check(rest[:n]) == nil
			rest = rest[n:]
		}
		if got != want {
			t.Errorf("allowed %v at once and %v in pieces", want, got)
		}
		packetAllowed(b)
	})
}
