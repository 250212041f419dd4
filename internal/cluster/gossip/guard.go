// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"encoding/binary"
	"errors"
)

// memberlist 0.7 panics on two messages that only a holder of the key can send:
// one in its first encryption format whose padding exceeds its length, and an
// empty encrypted message on a stream. One packet with a stolen worker's key
// would crash every coordinator. Both can be recognized without decrypting and
// are dropped here; members send neither.
const (
	labelMark   = 244
	encryptMark = 10
	// The second format, which every member sends.
	cipherFormat = 1
	// The size of an empty encrypted message: format, nonce, tag.
	cipherOverhead = 1 + 12 + 16
)

var errForged = errors.New("gossip message in a form that no member sends")

// skipLabel returns the bytes after the label; ok is false if b is too short to
// tell.
func skipLabel(b []byte) (rest []byte, ok bool) {
	if len(b) == 0 {
		return nil, false
	}
	if b[0] != labelMark {
		return b, true
	}
	if len(b) < 2 || len(b) < 2+int(b[1]) {
		return nil, false
	}
	return b[2+int(b[1]):], true
}

// packetAllowed reports whether a packet may be passed to memberlist. The key
// is not checked here: memberlist does that, and logs the sender.
func packetAllowed(b []byte) bool {
	rest, ok := skipLabel(b)
	return !ok || len(rest) == 0 || rest[0] == cipherFormat && len(rest) > cipherOverhead
}

// streamValidator watches the beginning of a stream while memberlist reads it.
type streamValidator struct {
	head []byte
	done bool
}

// check examines bytes just read. It fails before memberlist has the whole of a message that
// would make it panic.
func (s *streamValidator) check(b []byte) error {
	if s.done {
		return nil
	}
	// A label, the mark, a length and the format.
	s.head = append(s.head, b[:min(len(b), 2+255+6-len(s.head))]...)
	rest, ok := skipLabel(s.head)
	if !ok || len(rest) == 0 {
		return nil
	}
	if rest[0] != encryptMark {
		// memberlist rejects unencrypted streams.
		s.done = true
		return nil
	}
	if len(rest) < 5 {
		return nil
	}
	if binary.BigEndian.Uint32(rest[1:5]) <= cipherOverhead {
		return errForged
	}
	if len(rest) < 6 {
		return nil
	}
	if rest[5] != cipherFormat {
		return errForged
	}
	s.done, s.head = true, nil
	return nil
}
