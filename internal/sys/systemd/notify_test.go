// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// Not parallel: the variable is that of the process.

func TestNotify(t *testing.T) {
	addrs := map[string]string{"path": filepath.Join(t.TempDir(), "s")}
	if runtime.GOOS == "linux" {
		addrs["abstract"] = "@volley-test-" + filepath.Base(t.TempDir()) + t.Name()
	}
	for name, addr := range addrs {
		t.Run(name, func(t *testing.T) {
			l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: addr, Net: "unixgram"})
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			t.Setenv(variable, addr)
			for _, tt := range []struct {
				say  func() error
				want string
			}{{Ready, "READY=1"}, {Reloading, "RELOADING=1\nMONOTONIC_USEC="}, {Stopping, "STOPPING=1"}} {
				if err := tt.say(); err != nil {
					t.Fatal(err)
				}
				b := make([]byte, 256)
				n, err := l.Read(b)
				if err != nil || !strings.HasPrefix(string(b[:n]), tt.want) {
					t.Errorf("got %q, %v; want %q", b[:n], err, tt.want)
				}
			}
		})
	}
}

func TestNobodyListens(t *testing.T) {
	t.Setenv(variable, filepath.Join(t.TempDir(), "nobody"))
	if err := Ready(); err == nil {
		t.Error("it was told to nobody")
	}
	t.Setenv(variable, "")
	if err := Ready(); err != nil {
		t.Errorf("without a service manager: %v", err)
	}
}
