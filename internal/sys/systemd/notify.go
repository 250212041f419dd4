// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// variable names the socket of the service manager.
const variable = "NOTIFY_SOCKET"

// writeTime bounds a message: a manager that hangs must not hold up a server.
const writeTime = time.Second

// Ready says that the server serves, for the first time or again.
func Ready() error { return notify("READY=1") }

// Stopping says that the server ends.
func Stopping() error { return notify("STOPPING=1") }

// Reloading says that the server starts itself anew in the same process, and will
// be Ready again.
func Reloading() error {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	return notify(fmt.Sprintf("RELOADING=1\nMONOTONIC_USEC=%d", ts.Nano()/1000))
}

func notify(state string) error {
	path := os.Getenv(variable)
	if path == "" {
		return nil
	}
	// An abstract socket is written with an @, and has a zero byte.
	if rest, ok := strings.CutPrefix(path, "@"); ok {
		path = "\x00" + rest
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	defer func() { _ = c.Close() }() // a datagram is sent or not
	if err := c.SetWriteDeadline(time.Now().Add(writeTime)); err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	if _, err := c.Write([]byte(state)); err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	return nil
}
