// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/rsh"
	"github.com/volley-batch/volley/worker/multinode"
)

// TestRemoteShellFullStdin: signals, and the end of the connection, find a program
// that does not read its stdin, here and elsewhere.
func TestRemoteShellFullStdin(t *testing.T) {
	t.Parallel()
	ca, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	if err != nil {
		t.Fatal(err)
	}
	a, b := peerSite(t, ca, "a"), peerSite(t, ca, "b")
	socket, _ := pair(t, a, b)
	for n := range 2 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			// begin runs a program that says when it is up, and fills its stdin.
			begin := func(name string) net.Conn {
				t.Helper()
				conn, err := net.Dial("unix", socket)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = conn.Close() })
				if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
					t.Fatal(err)
				}
				at := filepath.Join(dir, name)
				line, err := (&rsh.Request{Host: multinode.HostName(1, n), Line: strings.ReplaceAll(
					"trap 'touch AT.usr1' USR1; trap 'touch AT.term; exit 3' TERM; touch AT.up; while :; do sleep 0.2 & wait $!; done", "AT", at)}).Append(nil)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := conn.Write(line); err != nil {
					t.Fatal(err)
				}
				buf := make([]byte, rsh.MaxFrame)
				if k, data, err := rsh.Read(conn, buf); err != nil || k != rsh.Ready {
					t.Fatalf("%v %q %v", k, data, err)
				}
				awaitFile(t, at+".up")
				for left := rsh.Window; left > 0; left -= len(buf) {
					if err := rsh.Write(conn, rsh.Stdin, buf); err != nil {
						t.Fatal(err)
					}
				}
				return conn
			}
			conn := begin("signal")
			for _, sig := range []syscall.Signal{syscall.SIGUSR1, syscall.SIGTERM} {
				if err := rsh.Write(conn, rsh.Signal, []byte{byte(sig)}); err != nil {
					t.Fatal(err)
				}
				awaitFile(t, filepath.Join(dir, map[syscall.Signal]string{syscall.SIGUSR1: "signal.usr1", syscall.SIGTERM: "signal.term"}[sig]))
			}
			buf := make([]byte, rsh.MaxFrame)
			for {
				k, data, err := rsh.Read(conn, buf)
				if err != nil {
					t.Fatal(err)
				}
				if k == rsh.Exit {
					if data[0] != 3 {
						t.Errorf("exit %d", data[0])
					}
					break
				}
			}
			if err := begin("gone").Close(); err != nil {
				t.Fatal(err)
			}
			awaitFile(t, filepath.Join(dir, "gone.term"))
		})
	}
}
