// SPDX-License-Identifier: Apache-2.0

package spot

import "time"

// Kind says what becomes of the machine.
type Kind uint8

// The zero Kind is none.
const (
	// Preempt: it is taken away, and does not come back.
	Preempt Kind = iota + 1
	// Maintenance: it stops or restarts; what runs on it ends. It may be told weeks ahead.
	Maintenance
	// Deadline: whoever runs it has set its end.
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

// Notice says that the machine is about to go, or may be.
type Notice struct {
	// The same whenever the same end is told; no two sources share one.
	ID   string
	Kind Kind
	// Name of the source: "ec2", "gcp", "azure", "file", "command", "limit".
	Source string
	// What the source said, for people.
	Reason string
	// When it happens, as told: wall time, in UTC. Where a source tells none of a
	// machine that ends, Config.Grace after it was first seen; zero for others.
	At time.Time
	// The same moment with a reading of the monotonic clock: use time.Until. It is in
	// the past if the end is now. Zero if At is.
	Deadline time.Time
	// Who runs the machine wants it, and not the cloud: a group is made smaller, a machine
	// deleted.
	ByOwner bool
	// The notice holds no longer: it was taken back, or is over and the machine is
	// still here. The other fields are those told last.
	Withdrawn bool
}
