// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/hostile"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// usage of a process: MiB now and at its peak since the last reset, descriptors.
func usage(t *testing.T, pid int) (now, peak, fds int) {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	number := func(key string) int {
		_, rest, _ := strings.Cut(string(b), key+":")
		n, err := strconv.Atoi(strings.Fields(rest)[0])
		if err != nil {
			t.Fatal(err)
		}
		return n >> 10
	}
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		t.Fatal(err)
	}
	return number("VmRSS"), number("VmHWM"), len(list)
}

// Bounds of what strangers may make a coordinator hold, in MiB: at most, and when
// they have gone. Most of the first is what the collector has not looked at yet.
// Who begins to lead meanwhile has some connections more; strangers had hundreds.
const (
	mostGrowth  = 192
	stayGrowth  = 128
	stayOpen    = 20
	strangeSeed = 20261121
)

// bytes sends noise and floods, and messages of 60 MiB, to a follower, which passes calls on to the leader.
func (c *strangers) bytes(t *testing.T) {
	if _, err := os.Stat("/proc/self/status"); err != nil {
		t.Skip("no /proc: the memory of another process cannot be read on this system")
	}
	known := c.knows()
	before := map[string][2]int{}
	for name, p := range c.running {
		// So that the peak is that of this test.
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", p.cmd.Process.Pid), []byte("5"), 0); err != nil {
			t.Fatal(err)
		}
		now, _, fds := usage(t, p.cmd.Process.Pid)
		before[name] = [2]int{now, fds}
	}
	rng := rand.New(rand.NewPCG(strangeSeed, 0))
	big := make([]byte, 60<<20)
	worker := issue(t, c.ca, pki.Identity{Role: pki.Worker, Name: "mallory"}, 0)
	viewer := issue(t, c.ca, pki.Identity{Role: pki.Viewer, Name: "mallory"}, 0)
	for name, addr := range c.ports(false) {
		nobody := pki.PinnedTLS(c.ca.Fingerprint(), "h2")
		// Some at once: the server waits for the end of a few.
		var all sync.WaitGroup
		at := make(chan struct{}, 6)
		send := func(f func()) {
			at <- struct{}{}
			all.Go(func() { f(); <-at })
		}
		for _, s := range hostile.Plain(rng) {
			send(func() {
				answer, err := hostile.Send(c.ctx, addr, nil, s)
				if err != nil || len(answer) > 0 && answer[0] != 21 { // an alert of TLS
					t.Errorf("%s at %s: answered %q, %v", s.Name, name, answer, err)
				}
			})
		}
		for _, conf := range []*tls.Config{nobody, pki.ClientTLS(worker, "h2"), pki.ClientTLS(viewer, "h2")} {
			for _, s := range hostile.Inner(rng) {
				send(func() {
					answer, err := hostile.Send(c.ctx, addr, conf, s)
					if err != nil || bytes.Contains(answer, []byte("HTTP/1.1 2")) {
						t.Errorf("%s at %s: answered %q, %v", s.Name, name, answer, err)
					}
				})
			}
		}
		all.Wait()
		// Of all calls at once, on a connection and on many.
		shared := c.conn(addr, nobody)
		ended := make(chan error)
		n := 0
		for i, m := range hostile.Methods() {
			conn := shared
			if i%2 == 0 {
				conn = c.conn(addr, nobody)
			}
			n++
			go func() {
				ended <- hostile.Call(c.ctx, conn, m, big)
				if conn != shared {
					_ = conn.Close()
				}
			}()
		}
		for range n {
			if err := <-ended; err == nil || status.Code(err) == codes.DeadlineExceeded {
				t.Errorf("60 MiB of a stranger at %s: %v", name, err)
			}
		}
		_ = shared.Close()
		conn := c.conn(addr, pki.ClientTLS(viewer, "h2"))
		for _, m := range hostile.Methods() {
			for range 3 {
				message := hostile.Message(rng, m.Input())
				if followsEvents(m, message) {
					continue
				}
				ctx, cancel := context.WithTimeout(c.ctx, 5*time.Minute)
				err := hostile.Call(ctx, conn, m, message)
				cancel()
				if code := status.Code(err); code == codes.Unknown || code == codes.DeadlineExceeded || code == codes.Unavailable {
					t.Errorf("%s at %s as a viewer: %v", m.Path, name, err)
				}
			}
		}
		_ = conn.Close()
	}
	for name, p := range c.running {
		pid := p.cmd.Process.Pid
		_, peak, _ := usage(t, pid)
		if peak > before[name][0]+mostGrowth {
			t.Errorf("%s grew from %d to %d MiB", name, before[name][0], peak)
		}
		var now, fds int
		waittest.UntilContext(c.ctx, t, "the end of what "+name+" holds for strangers", func() bool {
			now, _, fds = usage(t, pid)
			return fds <= before[name][1]+stayOpen && now <= before[name][0]+stayGrowth
		})
		t.Logf("%s: %d MiB and %d descriptors before, %d MiB at most, %d MiB and %d descriptors after", name, before[name][0], before[name][1], peak, now, fds)
	}
	if now := c.knows(); now != known {
		t.Errorf("what the cluster knows has changed from\n%s\nto\n%s", known, now)
	}
}

// gossip: packets and streams of those without the key, or of another cluster.
// (What is in internal/cluster/gossip goes further, below the wire.)
func (c *strangers) gossip(t *testing.T) {
	rng := rand.New(rand.NewPCG(strangeSeed, 1))
	for name := range c.running {
		addr := c.address(name)
		before, _, _ := usage(t, c.running[name].cmd.Process.Pid)
		udp, err := net.Dial("udp", addr)
		if err != nil {
			t.Fatal(err)
		}
		label := append([]byte{244, byte(len(c.ca.Cluster()))}, c.ca.Cluster()...)
		for i := range 3000 {
			b := hostile.Noise(rng, rng.IntN(1400))
			if i%2 == 0 {
				b = append(slices.Clone(label), b...)
			}
			if _, err := udp.Write(b); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal(err)
			}
		}
		if err := udp.SetReadDeadline(time.Now().Add(200 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		if n, err := udp.Read(make([]byte, 2000)); err == nil {
			t.Errorf("%s has answered a stranger's packet with %d bytes", name, n)
		}
		_ = udp.Close()
		for _, s := range append(hostile.Plain(rng), hostile.Stream{Name: "label and noise", Bytes: append(slices.Clone(label), hostile.Noise(rng, 5000)...)}) {
			answer, err := hostile.Send(c.ctx, addr, nil, s)
			// An error is told, but encrypted: type 10, some hundred bytes.
			told := len(answer) > 5 && answer[0] == 10 && len(answer) < 200
			if err != nil || len(answer) > 0 && !told {
				t.Errorf("%s at the gossip of %s: answered %q, %v", s.Name, name, answer, err)
			}
		}
		now, _, _ := usage(t, c.running[name].cmd.Process.Pid)
		if now > before+stayGrowth {
			t.Errorf("%s grew from %d to %d MiB by gossip", name, before, now)
		}
	}
	c.well("w1")
	if n := len(c.nodes()); n != 1 {
		t.Errorf("%d nodes", n)
	}
}

// followsEvents reports whether a random message happens to ask for a stream that rightly never ends.
func followsEvents(m hostile.Method, message []byte) bool {
	request := &volleyv1.ListEventsRequest{}
	err := proto.Unmarshal(message, request)
	return m.Path == volleyv1.EventService_ListEvents_FullMethodName && err == nil && request.GetFollow()
}
