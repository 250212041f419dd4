// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/rsh"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/multinode"
)

// TestRemoteShellCut: a rank that fails is stopped by its worker where the other one
// went away under what it ran there, and has failed where it ended that itself.
func TestRemoteShellCut(t *testing.T) {
	t.Parallel()
	for name, cut := range map[string]bool{"the other worker goes": true, "its own end": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := peerSite(t, nil, "a"), peerSite(t, nil, "b")
			socket, _ := pair(t, a, b)
			conn, err := net.Dial("unix", socket)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
				t.Fatal(err)
			}
			up := filepath.Join(t.TempDir(), "up")
			line, err := (&rsh.Request{Host: multinode.HostName(1, 1), Line: "trap 'touch " + up + ".end; exit' TERM; touch " + up + "; echo up; while :; do sleep 0.05; done"}).Append(nil)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write(line); err != nil {
				t.Fatal(err)
			}
			awaitFile(t, up)
			// Its worker has to have heard that it runs: what is on its way when the other
			// one closes the connection may be lost.
			buf := make([]byte, rsh.MaxFrame)
			for k := rsh.Ready; k != rsh.Stdout; {
				if k, _, err = rsh.Read(conn, buf); err != nil {
					t.Fatal(err)
				}
			}
			if cut {
				b.r.agent.peers.Close()
				for {
					k, data, err := rsh.Read(conn, buf)
					if err != nil {
						t.Fatal(err)
					}
					if k == rsh.Error {
						if !strings.HasPrefix(string(data), "worker b: ") {
							t.Errorf("%q", data)
						}
						break
					}
				}
			} else if err := conn.Close(); err != nil {
				t.Fatal(err)
			}
			awaitFile(t, up+".end") // what ran there
			if err := os.WriteFile(socket+".fail", nil, 0o600); err != nil {
				t.Fatal(err)
			}
			a.s.collect(a.led, true, "end", func() bool { return a.led.finished(7) == 1 })
			row := a.led.results[7][0]
			outcome, reason := volleyv1.Outcome_OUTCOME_FAILED, ""
			if cut {
				outcome, reason = volleyv1.Outcome_OUTCOME_KILLED, "exit code 4; worker b was replaced, or has gone, while it ran programs there"
			}
			if row.outcome != outcome || row.reason != reason {
				t.Errorf("%v %q", row.outcome, row.reason)
			}
		})
	}
}
