// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

// TestReservedPort: a rank that starts before the main node's is refused, so that it tries again. Nobody
// else can take the port until it is released.
func TestReservedPort(t *testing.T) {
	// Not parallel: a process that another test starts would hold the socket until its exec.
	for name, isTaken := range map[string]func(uint32) bool{
		"of the range": func(uint32) bool { return false },
		"any":          func(uint32) bool { return true },
	} {
		reservation, port, err := ReservePort(isTaken)
		if err != nil {
			t.Fatal(err)
		}
		addr := net.JoinHostPort("127.0.0.1", number(port))
		c, err := net.Dial("tcp", addr)
		if err == nil {
			_ = c.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s: connect to the reserved port: %v, want it refused", name, err)
		}
		l, err := net.Listen("tcp", addr)
		if err == nil {
			_ = l.Close()
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: listen on the reserved port: %v, want it in use", name, err)
		}
		if err := reservation.Close(); err != nil {
			t.Fatal(err)
		}
		if l, err = net.Listen("tcp", addr); err != nil {
			t.Fatalf("%s: listen on the released port: %v", name, err)
		}
		_ = l.Close()
	}
}
