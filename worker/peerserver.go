// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"github.com/volley-batch/volley/worker/peer"
	"github.com/volley-batch/volley/worker/tasksocket"
)

// peerServer serves other workers. Its zero value, like a nil peer.Server, serves nobody.
type peerServer struct {
	*peer.Server
	sockets *tasksocket.Dir // for workers without a certificate; otherwise nil
}

// close ends all programs that other workers run here.
func (p *peerServer) close() {
	p.Close()
	if p.sockets != nil {
		_ = p.sockets.Close() // a temporary directory; the next agent creates its own
	}
}
