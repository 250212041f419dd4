// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// use uses the other side of a limit once: by a datagram, or by a connection for as long
// as it runs. It does so without package net, which takes longer to start.
func use(kind, host, port string) error {
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return err
	}
	to := &unix.SockaddrInet4{Addr: addr.As4(), Port: int(n)}
	how := unix.SOCK_DGRAM
	if kind == "held" {
		how = unix.SOCK_STREAM
	}
	fd, err := unix.Socket(unix.AF_INET, how|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("socket: %w", err)
	}
	if kind == "gate" {
		return unix.Sendto(fd, []byte{0}, 0, to)
	}
	if err := unix.Connect(fd, to); err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	index, err := strconv.ParseUint(os.Getenv("VOLLEY_INDEX"), 10, 64)
	time.Sleep(200 * duration(0, index)) // 1 to 10 s
	return err
}
