// SPDX-License-Identifier: Apache-2.0

package spot

import "time"

// Kind says what becomes of the machine.
type Kind uint8

// The zero Kind is none.
const (
	// Preempt: it is taken away, and does not come back.
	Preempt Kind = iota + 1
	// Maintenance: it stops or restarts; what runs on it ends. It may be announced weeks ahead.
	Maintenance
	// Deadline: the machine's owner has set a time limit.
	Deadline
	// Rebalance: it is more likely than others to be taken away. Nothing is decided,
	// and a Preempt may follow at any time or never.
	Rebalance
	// Pause: it stands still for seconds, as while it moves to another host. What
	// runs on it goes on; its connections may break.
	Pause
)

// Ends says whether what runs on the machine ends with the notice.
func (k Kind) Ends() bool { return k == Preempt || k == Maintenance || k == Deadline }

func (k Kind) String() string {
	switch k {
	case Preempt:
		return "preempt"
	case Maintenance:
		return "maintenance"
	case Deadline:
		return "deadline"
	case Rebalance:
		return "rebalance"
	case Pause:
		return "pause"
	}
	return "unknown"
}

// Notice announces that the machine will, or may, be shut down.
type Notice struct {
	// ID is stable for one event, and unique across sources.
	ID   string
	Kind Kind
	// Name of the source: "ec2", "gcp", "azure", "file", "command", "limit".
	Source string
	// What the source said, for people.
	Reason string
	// At is the announced wall time, in UTC. If the source gives none, it is Config.Grace after the
	// notice was first seen for kinds that end the machine, and zero for others.
	At time.Time
	// The same moment with a reading of the monotonic clock: use time.Until. It is in
	// the past if the end is now. Zero if At is.
	Deadline time.Time
	// ByOwner is set if the owner caused the shutdown, not the cloud: a scale-in or a deletion.
	ByOwner bool
	// Withdrawn is set if the notice was cancelled, or the event has passed and the machine still runs.
	// The other fields keep their last values.
	Withdrawn bool
}
