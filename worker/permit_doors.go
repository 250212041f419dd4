// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"net"

	"github.com/volley-batch/volley/worker/limit"
)

// asker is the task as it takes permits.
func (t *Task) asker() limit.Requester {
	return limit.Requester{Taker: t.agent.taker, Job: t.Job, Priority: t.Spec.GetPriority()}
}

// permits serves the lines of a connection that are about permits. One that does not
// read its answers is cut off.
func (s *taskSocket) permits(conn net.Conn) *limit.LineServer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return limit.NewLineServer(s.asker, func(line []byte) bool {
		if writeLine(conn, line) {
			return true
		}
		_ = conn.Close() // wakes its reader
		return false
	})
}
