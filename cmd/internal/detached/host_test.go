// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"io"
	"net"
	"os"
	"sync"
	"testing"
)

func TestRelayPrefersTheSocket(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("/tmp", "relay") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", dir+"/socket")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	answer := func(conn net.Conn, name string) {
		call := make([]byte, len("call"))
		_, _ = io.ReadFull(conn, call) // the answer shows an error
		_, _ = io.WriteString(conn, string(call)+" at the "+name)
		_ = conn.Close()
	}
	go func() {
		if conn, err := listener.Accept(); err == nil {
			answer(conn, "socket")
		}
	}()
	for socket, want := range map[string]string{dir + "/socket": "call at the socket", dir + "/elsewhere": "call at the server", "": "call at the server"} {
		client, stdio := net.Pipe()
		toServer, server := net.Pipe()
		var ends sync.WaitGroup
		ends.Go(func() { answer(server, "server") })
		ends.Go(func() {
			relayCalls(t.Context(), stdio, toServer, socket)
			_ = stdio.Close()
			_ = toServer.Close()
		})
		_, _ = io.WriteString(client, "call")
		if got, err := io.ReadAll(client); string(got) != want {
			t.Errorf("%q: got %q, want %q: %v", socket, got, want, err)
		}
		ends.Wait()
	}
}
