// SPDX-License-Identifier: Apache-2.0

package gossip

import "fmt"

const (
	hintVersion = 1
	maxHint     = 256
	// MaxMarks is how long Hint.Marks may be: the rest of the hint fits beside it.
	MaxMarks = 40 * markSize
	markSize = 4
)

// Hint is a member's frequently changing state. It is compared with ==.
type Hint struct {
	// Leads is set if the member is the leader in Term; see Node.Leader.
	Leads bool
	Term  uint64
	// Slots is how many tasks it can run at once; Running and Queued count its
	// tasks.
	Slots   uint32
	Running uint32
	Queued  uint32
	// Load is the busy part of its processors, in thousandths.
	Load       uint32
	MemoryFree uint64
	// Devices is a summary for display: "H100 2/8 free".
	Devices string
	// Marks identify checkpoints whose files it can serve to peers, 4 bytes each.
	// Only workers interpret them. They are binary and must not be displayed.
	Marks string
}

// leadershipChanged reports whether h differs from old in who leads, which is published at
// once.
func (h Hint) leadershipChanged(old Hint) bool {
	return h.Leads != old.Leads || h.Leads && h.Term != old.Term
}

// hasNewMarks reports whether h has checkpoint marks that old lacks. They are sent at once:
// other workers may be about to fetch the same files, and a second later would all have gone
// to the store.
func (h Hint) hasNewMarks(old Hint) bool {
	for i := 0; i < len(h.Marks); i += markSize {
		if !old.Marked(h.Marks[i : i+markSize]) {
			return true
		}
	}
	return false
}

// Marked says whether a mark is among those of the hint.
func (h Hint) Marked(mark string) bool {
	for i := 0; i < len(h.Marks); i += markSize {
		if h.Marks[i:i+markSize] == mark {
			return true
		}
	}
	return false
}

func (h Hint) encode() ([]byte, error) {
	if !printable(h.Devices) {
		return nil, fmt.Errorf("gossip hint: devices %q: has characters that cannot be printed", h.Devices)
	}
	if err := checkMarks(len(h.Marks)); err != nil {
		return nil, fmt.Errorf("gossip hint: %w", err)
	}
	b := []byte{hintVersion}
	b = appendBool(b, 1, h.Leads)
	b = appendNumber(b, 2, h.Term)
	b = appendNumber(b, 3, uint64(h.Slots))
	b = appendNumber(b, 4, uint64(h.Running))
	b = appendNumber(b, 5, uint64(h.Queued))
	b = appendNumber(b, 6, uint64(h.Load))
	b = appendNumber(b, 7, h.MemoryFree)
	b = appendField(b, 8, h.Devices)
	b = appendField(b, 9, h.Marks)
	if len(b) > maxHint {
		return nil, fmt.Errorf("gossip hint: %d bytes, at most %d: devices takes %d of them, shorten it", len(b), maxHint, len(h.Devices))
	}
	return b, nil
}

func checkMarks(n int) error {
	if n > MaxMarks || n%markSize != 0 {
		return fmt.Errorf("%d bytes of marks: want %d for each, and %d at most", n, markSize, MaxMarks)
	}
	return nil
}

// decodeHint reads the hint of another member; nothing and later versions give
// an empty one.
func decodeHint(b []byte) (Hint, error) {
	var h Hint
	if len(b) == 0 || b[0] != hintVersion {
		return h, nil
	}
	err := eachField(b[1:], func(tag byte, v []byte) error {
		switch tag {
		case 1:
			return decodeBool(v, &h.Leads)
		case 2:
			return decodeNumber(v, &h.Term)
		case 3:
			return decodeNumber(v, &h.Slots)
		case 4:
			return decodeNumber(v, &h.Running)
		case 5:
			return decodeNumber(v, &h.Queued)
		case 6:
			return decodeNumber(v, &h.Load)
		case 7:
			return decodeNumber(v, &h.MemoryFree)
		case 8:
			return decodeText(v, &h.Devices)
		case 9:
			h.Marks = string(v)
			return checkMarks(len(v))
		}
		return nil
	})
	if err != nil {
		return Hint{}, fmt.Errorf("gossip hint: %w", err)
	}
	return h, nil
}
