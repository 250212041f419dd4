// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/rpc"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/testing/arrivals"
)

const (
	// sinkEnv has the socket of a process that is the other side of limits.
	sinkEnv = "VOLLEY_NEMESIS_SINK"
	// hammerEnv has how many requests a task sends at once, as fast as it may.
	hammerEnv = "NEMESIS_HAMMER"
)

// Ports of the sink.
const (
	doorPort = 80 // requests
	gatePort = 81 // datagrams, one for each start of a task
	heldPort = 82 // connections, one for each task that runs
	askPort  = 83 // datagrams, one for each permit that a task has asked for
)

// sinkService says what has arrived.
type sinkService struct {
	door, gate, held, asked *arrivals.Log

	mu   sync.Mutex
	late []Late
}

// Arrived is what has come to one port of the sink.
type Arrived struct {
	Uses int
	// Most is the number in the fullest window.
	Most int
	// Held is how many there are now, Peak how many there were at once at most.
	Held, Peak int
	// Late are the uses of permits that were not good any more.
	Late []Late
	// Dropped is how many datagrams of any port it has not seen.
	Dropped int
}

// ArrivedArgs is a port, and the length of its windows.
type ArrivedArgs struct {
	Port   int
	Window time.Duration
}

// Arrived says what has come to a port by now.
func (s *sinkService) Arrived(a ArrivedArgs, r *Arrived) error {
	l := map[int]*arrivals.Log{doorPort: s.door, gatePort: s.gate, heldPort: s.held, askPort: s.asked}[a.Port]
	*r = Arrived{Uses: l.Len(), Held: l.Held(), Peak: l.Peak()}
	if a.Window > 0 {
		r.Most = l.MaxInWindow(a.Window)
	}
	if a.Port == askPort {
		s.mu.Lock()
		r.Late = slices.Clone(s.late)
		s.mu.Unlock()
	}
	var err error
	r.Dropped, err = dropped()
	return err
}

// serveSink notes what arrives until its socket is closed.
func serveSink(socket string) error {
	s := &sinkService{door: arrivals.New(), gate: arrivals.New(), held: arrivals.New(), asked: arrivals.New()}
	door, err := net.Listen("tcp", fmt.Sprint(":", doorPort))
	if err != nil {
		return err
	}
	gate, err := listenDatagrams(gatePort)
	if err != nil {
		return err
	}
	asked, err := listenDatagrams(askPort)
	if err != nil {
		return err
	}
	held, err := net.Listen("tcp", fmt.Sprint(":", heldPort))
	if err != nil {
		return err
	}
	go func() {
		_ = http.Serve(door, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { s.door.Add() })) //nolint:gosec // ends with the process
	}()
	go func() {
		for b := make([]byte, 8); ; {
			if _, _, err := gate.ReadFromUDPAddrPort(b); err != nil {
				return
			}
			s.gate.Add()
		}
	}()
	go s.serveAsked(asked)
	go s.held.ServeConns(held)
	return serveRPC(socket, "Sink", s)
}

// serveRPC does what it is told over a socket, until that is closed. Sockets of the file
// system reach across network namespaces.
func serveRPC(socket, name string, service any) error {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	conn, err := listener.Accept()
	if err != nil {
		return err
	}
	server := rpc.NewServer()
	if err := server.RegisterName(name, service); err != nil {
		return err
	}
	server.ServeConn(conn)
	return nil
}

// runRequestTask is a task that sends requests as fast as it may, through its worker.
func runRequestTask(n int) {
	url := os.Getenv("VOLLEY_LIMIT_URL_DOOR") + "/"
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: n}}
	for range n {
		go func() {
			for {
				resp, err := client.Get(url)
				if err != nil {
					<-time.After(50 * time.Millisecond) // its worker is being restarted
					continue
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
		}()
	}
	select {}
}

// serveAsked notes uses of permits that tasks have asked for, and which of them were late.
func (s *sinkService) serveAsked(from io.Reader) {
	for b := make([]byte, 16); ; {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		if n == 1 {
			s.asked.Add()
			continue
		}
		s.mu.Lock()
		s.late = append(s.late, Late{
			At: s.asked.Age(), Good: time.Duration(binary.LittleEndian.Uint64(b)), After: time.Duration(binary.LittleEndian.Uint64(b[8:])),
		})
		s.mu.Unlock()
	}
}

// listenDatagrams holds those of a second in which this process does not run.
func listenDatagrams(port int) (*net.UDPConn, error) {
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{Port: port})
	if err != nil {
		return nil, err
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	var refused error
	err = raw.Control(func(fd uintptr) {
		refused = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20)
	})
	return conn, errors.Join(err, refused)
}

// dropped is how many datagrams found no room at the sockets of this machine.
func dropped() (n int, err error) {
	b, err := os.ReadFile("/proc/self/net/udp")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); f[0] != "sl" {
			one, err := strconv.Atoi(f[len(f)-1])
			if err != nil {
				return 0, err
			}
			n += one
		}
	}
	return n, nil
}
