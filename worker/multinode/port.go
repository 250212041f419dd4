// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"syscall"
)

// Rendezvous ports are below the ephemeral range, so the kernel gives none of them to another socket
// between the start and the rank's own bind.
const (
	firstPort = 20000
	lastPort  = 29999
	portTries = 200
)

// ReservePort finds a free rendezvous port for which isTaken returns false. Close the reservation right
// before the ranks start.
//
// The port is bound, but nobody listens on it. Ranks on other workers may start first: they try again
// when their connection is refused, but fail when one that was accepted is reset.
func ReservePort(isTaken func(port uint32) bool) (reservation io.Closer, port uint32, err error) {
	for try := range portTries {
		want := uint32(0) // the last try takes any
		if try < portTries-1 {
			want = firstPort + rand.Uint32N(lastPort-firstPort+1)
		}
		if want != 0 && isTaken(want) {
			continue
		}
		reservation, port, err = bindPort(syscall.AF_INET6, &syscall.SockaddrInet6{Port: int(want)})
		if err != nil && !errors.Is(err, syscall.EADDRINUSE) { // the machine may lack IPv6
			reservation, port, err = bindPort(syscall.AF_INET, &syscall.SockaddrInet4{Port: int(want)})
		}
		if err == nil {
			return reservation, port, nil
		}
	}
	return nil, 0, fmt.Errorf("no TCP port is free for the job's ranks to meet at: %w", err)
}

// bindPort returns a TCP socket that is bound to addr, and its port. One of AF_INET6 holds the port for
// IPv4 too. Package net has no way to bind without listening or connecting.
func bindPort(family int, addr syscall.Sockaddr) (io.Closer, uint32, error) {
	syscall.ForkLock.RLock() // Darwin has no SOCK_CLOEXEC
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, 0, os.NewSyscallError("socket", err)
	}
	if family == syscall.AF_INET6 {
		err = syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, 0)
	}
	if err == nil {
		err = syscall.Bind(fd, addr)
	}
	if err == nil {
		addr, err = syscall.Getsockname(fd)
	}
	if err != nil {
		_ = syscall.Close(fd)
		return nil, 0, os.NewSyscallError("bind", err)
	}
	var port int
	switch a := addr.(type) {
	case *syscall.SockaddrInet4:
		port = a.Port
	case *syscall.SockaddrInet6:
		port = a.Port
	}
	return os.NewFile(uintptr(fd), "rendezvous port"), uint32(port), nil
}
