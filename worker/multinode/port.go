// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
)

// Rendezvous ports are below the ephemeral range, so the kernel gives none of them to another socket
// between the start and the rank's own bind.
const (
	firstPort = 20000
	lastPort  = 29999
	portTries = 200
)

// ReservePort finds a free rendezvous port for which isTaken returns false. The listener reserves it;
// close it right before the ranks start.
func ReservePort(isTaken func(port uint32) bool) (net.Listener, uint32, error) {
	for try := range portTries {
		port := uint32(0) // the last try takes any
		if try < portTries-1 {
			port = firstPort + rand.Uint32N(lastPort-firstPort+1)
		}
		if port != 0 && isTaken(port) {
			continue
		}
		if l, err := net.Listen("tcp", ":"+strconv.Itoa(int(port))); err == nil {
			return l, uint32(l.Addr().(*net.TCPAddr).Port), nil
		}
	}
	return nil, 0, errors.New("no TCP port is free for the job's ranks to meet at")
}
