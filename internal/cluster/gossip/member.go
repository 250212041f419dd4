// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"fmt"
	"net/netip"
	"time"
)

// State is a member's state as seen by gossip.
type State uint8

// The states of a member.
const (
	// Alive: it answers probes.
	Alive State = iota + 1
	// Suspect: it has missed probes, and has not refuted that yet.
	Suspect
	// Dead: it has not answered anybody for too long.
	Dead
	// Left: it has announced its departure.
	Left
)

func (s State) String() string {
	switch s {
	case Alive:
		return "alive"
	case Suspect:
		return "suspect"
	case Dead:
		return "dead"
	case Left:
		return "left"
	}
	return fmt.Sprintf("State(%d)", uint8(s))
}

// present reports whether a member in this state may be running.
func (s State) present() bool { return s == Alive || s == Suspect }

// Member is what this node knows of a member. It is a copy.
type Member struct {
	ID    string
	Epoch uint64
	// Addr is its gossip address.
	Addr  netip.AddrPort
	State State
	// Since is when this node learnt of State.
	Since time.Time
	Meta  Meta
	Hint  Hint
	// HintAt is when this node received Hint; zero if it never did.
	HintAt time.Time
	// SuspectedBy is the id of the member whose probes a suspect has missed.
	SuspectedBy string
	// Self is set for this node.
	Self bool
	// Rival is the address of another live process with the same id, or zero.
	// Either two machines have one id, for example from a copied disk, or a
	// predecessor is not known to be dead yet.
	Rival netip.AddrPort

	keys []uint32
}

// EventKind says what happened to a member.
type EventKind uint8

// What happens to members.
const (
	// Joined: it is new, is back, or has restarted with a greater epoch.
	Joined EventKind = iota + 1
	// Suspected: it has missed probes.
	Suspected
	// Refuted: a suspect has shown that it is alive, or nobody confirmed it.
	Refuted
	// Died: it has not answered anybody for too long.
	Died
	// Parted: it has left cleanly.
	Parted
	// Updated: its Meta or its address changed.
	Updated
	// Hinted: its Hint changed.
	Hinted
)

func (k EventKind) String() string {
	switch k {
	case Joined:
		return "joined"
	case Suspected:
		return "suspected"
	case Refuted:
		return "refuted"
	case Died:
		return "dead"
	case Parted:
		return "left"
	case Updated:
		return "updated"
	case Hinted:
		return "hinted"
	}
	return fmt.Sprintf("EventKind(%d)", uint8(k))
}

// Event is a change of a member, as it was after the change.
type Event struct {
	Kind   EventKind
	Member Member
}

// eventsBetween returns the events that lead from one view of a member to the
// next. A zero ID means no member.
func eventsBetween(was, is Member) []EventKind {
	if is.ID == "" {
		return nil
	}
	if was.ID == "" || was.Epoch != is.Epoch || !was.State.present() {
		switch {
		case is.State.present():
			kinds := []EventKind{Joined}
			if is.State == Suspect {
				kinds = append(kinds, Suspected)
			}
			return kinds
		// A "left" that arrives after the silence was noticed.
		case was.State == Dead && is.State == Left:
			return []EventKind{Parted}
		}
		return nil
	}
	var kinds []EventKind
	if was.State != is.State {
		switch is.State {
		case Alive:
			kinds = append(kinds, Refuted)
		case Suspect:
			kinds = append(kinds, Suspected)
		case Dead:
			kinds = append(kinds, Died)
		case Left:
			kinds = append(kinds, Parted)
		}
	}
	if was.Meta != is.Meta || was.Addr != is.Addr {
		kinds = append(kinds, Updated)
	}
	if was.Hint != is.Hint {
		kinds = append(kinds, Hinted)
	}
	return kinds
}
