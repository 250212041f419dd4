// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"log/slog"
	"time"
)

// startCheckEvery is how long mayStart relies on its last answer. Reading the clock that counts through a
// suspension is a system call, which would cost as much as everything else that the agent does for a task.
const startCheckEvery = time.Millisecond

// startGate keeps tasks from starting when the coordinator may have given them to other workers. Guarded
// by the state lock.
type startGate struct {
	cfg  *Config
	log  *slog.Logger
	core workerCore
	link *link

	allowedAt time.Time // when the core last allowed a start, by the cheaper clock of package time
	blocked   bool      // tasks wait for an unreachable coordinator, and that has been logged
}

// mayStart reports whether a task may start now. If not, it has a heartbeat sent, whose answer renews the
// start lease (see package core) and starts tasks.
func (sg *startGate) mayStart() bool {
	if d := time.Since(sg.allowedAt); d >= 0 && d < startCheckEvery {
		return true
	}
	if now := time.Now(); sg.core.MayStart(sg.cfg.boot()) {
		if sg.allowedAt = now; sg.blocked {
			sg.blocked = false
			sg.log.Info("coordinator is reachable again; starting tasks")
		}
		return true
	}
	sg.sendWantedHeartbeat()
	if sg.link.session == nil && !sg.blocked {
		sg.blocked = true
		sg.log.Warn("coordinator is unreachable; running tasks continue, and no task starts until it answers")
	}
	return false
}

// sendWantedHeartbeat wakes the session's writer if the core wants a heartbeat.
func (sg *startGate) sendWantedHeartbeat() {
	if sg.link.session != nil && sg.core.HeartbeatWanted() {
		sg.link.session.wakeWriter()
	}
}
