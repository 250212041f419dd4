// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/rpc"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/arrivals"
	"github.com/volley-batch/volley/internal/netns"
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

// bootSink starts the other side of the limits, on a machine of its own.
func (c *cluster) bootSink(ctx context.Context) error {
	n, err := netns.Start(c.net, netns.Config{Name: "sink", Addr: netip.MustParseAddr(addr("s1")), Binds: []netns.Bind{{From: c.opts.Dir, To: inside}}})
	if err != nil {
		return err
	}
	m := &machine{Node: n, c: c}
	c.machines["s1"] = m
	c.sink, err = m.serve(ctx, "s1", sinkEnv+"="+in("ctl", "s1"))
	return err
}

// arrived asks the sink.
func (c *cluster) arrived(port int, window time.Duration) (r Arrived, err error) {
	return r, c.sink.rpc.Call("Sink.Arrived", ArrivedArgs{port, window}, &r)
}

// hammer is a task that sends requests as fast as it may, through its worker.
func hammer(n int) {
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
