// SPDX-License-Identifier: Apache-2.0

package porttest

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// The kernel picks from 32768 on (Linux), or 49152 (Darwin); from 20000 to 29999
// workers take ports for ranks to meet at. Below 10000 are the default ports of
// this program and of most others.
const (
	firstPort = 10_000
	blockSize = 100
	blocks    = 100
	// spare is how many ports lie idle before one is given out again: a connection
	// of the test that had it last may still be under way.
	spare = 50
)

var pool struct {
	mu   sync.Mutex
	held []net.Listener // the first ports of our blocks
	free []int          // the one that has been free for longest comes first
}

// Addr returns an address, 127.0.0.1:PORT, on which nobody listens but the test.
func Addr(tb testing.TB) string {
	tb.Helper()
	port, err := allocatePort()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		pool.mu.Lock()
		defer pool.mu.Unlock()
		pool.free = append(pool.free, port)
	})
	return addr(port)
}

// Listen listens on an Addr, which stays the test's when the listener is closed.
func Listen(tb testing.TB) net.Listener {
	tb.Helper()
	l, err := net.Listen("tcp", Addr(tb))
	if err != nil {
		tb.Fatal(err)
	}
	return l
}

func addr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func allocatePort() (int, error) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for {
		if len(pool.free) <= spare {
			if err := claimBlock(); err != nil {
				return 0, err
			}
		}
		port := pool.free[0]
		pool.free = pool.free[1:]
		// Skip a port for good if another program listens on it.
		if tryBind(port) == nil {
			return port, nil
		}
	}
}

// tryBind does not listen, since a listener may outlive its Close: a child that another test is starting has a copy
// until its exec. A socket that is only bound keeps nobody from listening.
func tryBind(port int) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
	}
	return errors.Join(err, syscall.Close(fd))
}

// claimBlock takes one more block. Called under pool.mu.
func claimBlock() error {
	var last error
	at := rand.IntN(blocks) // most often the first that is tried is free
	for i := range blocks {
		first := firstPort + (at+i)%blocks*blockSize
		l, err := net.Listen("tcp", addr(first))
		if err != nil {
			last = err
			continue
		}
		pool.held = append(pool.held, l)
		for port := first + 1; port < first+blockSize; port++ {
			pool.free = append(pool.free, port)
		}
		return nil
	}
	return last
}
