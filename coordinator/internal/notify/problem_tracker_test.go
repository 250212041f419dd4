// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/health"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// holdNode makes a node the only one, for a virtual time.
func holdNode(l *leader, n *volleyv1.Node, d time.Duration) {
	l.mu.Lock()
	l.nodes = []health.Node{{Node: n}}
	l.mu.Unlock()
	<-time.After(d)
}

func TestProblemIsToldOnce(t *testing.T) {
	withLeader(t, func(l *leader) {
		const subject = "Problem with gpu 1: node-disk-full"
		full := &volleyv1.Node{Name: "gpu 1", Disk: &volleyv1.DiskShortage{Path: "/data"}}
		well := &volleyv1.Node{Name: "gpu 1"}
		l.putReceiver(newReceiver("ops", "problem"))
		l.putReceiver(newReceiver("others", "node", "queue", "limit", "ended"))
		holdNode(l, full, time.Minute)
		l.restart()
		holdNode(l, &volleyv1.Node{Name: "gpu 1", State: volleyv1.NodeState_NODE_STATE_DISCONNECTED}, 5*time.Minute)
		holdNode(l, well, time.Minute)
		holdNode(l, full, time.Minute)
		l.wantSubjects("ops", subject)
		if m := l.triesOf("ops")[0]; !strings.Contains(m.GetText(), "Remedy: free some space") || !strings.Contains(m.GetData(), `"kind":"node-disk-full"`) {
			l.Errorf("the message is %v", m)
		}
		holdNode(l, well, 3*time.Minute)
		holdNode(l, full, time.Minute)
		l.wantSubjects("ops", subject, subject)
		l.wantSubjects("others")
	})
}

func TestProblemWithItsOwnEventIsNotToldTwice(t *testing.T) {
	withLeader(t, func(l *leader) {
		l.putReceiver(newReceiver("problems", "problem"))
		l.putReceiver(newReceiver("both", "problem", "node", "queue"))
		l.submit(1)
		lost := &volleyv1.Node{Name: "n", State: volleyv1.NodeState_NODE_STATE_LOST}
		holdNode(l, lost, 4*time.Minute)
		l.wantSubjects("both")
		holdNode(l, lost, 2*time.Minute)
		l.wantSubjects("both", "Queue default is blocked")
		l.wantSubjects("problems", "Problem with n: node-lost", "Problem with default: queue-blocked")
	})
}
