// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bufio"
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/rsh"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/multinode"
)

// identity makes a certificate of the cluster.
func identity(t *testing.T, ca *pki.CA, role pki.Role, name string) pki.Source {
	t.Helper()
	dir := t.TempDir()
	if _, err := ca.Issue(dir, pki.Identity{Role: role, Name: name}, time.Hour); err != nil {
		t.Fatal(err)
	}
	src, err := pki.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	return src
}

// peerSite is a worker that serves others; without an authority it has no
// certificate.
func peerSite(t *testing.T, ca *pki.CA, name string, more ...func(*Config)) *site {
	t.Helper()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	p := &Peer{}
	if ca != nil {
		p.Identity, p.Bind = identity(t, ca, pki.Worker, name), netip.MustParseAddrPort("127.0.0.1:0")
	}
	c := Config{DataDir: x.dir, Capacity: cpus(4), Name: name, Peer: p}
	for _, change := range more {
		change(&c)
	}
	x.r = x.c.start(c)
	x.s = x.c.welcomed()
	return x
}

// pair is a job of two nodes on two workers, both of whose ranks run; the first
// one's socket is returned. A rank fails when there is a file beside its socket.
func pair(t *testing.T, first, second *site) (socket string, start *volleyv1.GangStart) {
	t.Helper()
	out := filepath.Join(t.TempDir(), "socket")
	job := multiNodeJob(2, 1, func(s *volleyv1.JobSpec) {
		s.Run = `echo "$VOLLEY_SOCKET" > ` + out + `.$RANK.new; mv ` + out + `.$RANK.new ` + out + `.$RANK
			while [ ! -e "$VOLLEY_SOCKET.fail" ]; do sleep 0.05; done; exit 4`
	})
	start = &volleyv1.GangStart{MasterAddr: "127.0.0.1", MasterPort: 4711, Secret: []byte("of these two alone")}
	for n, x := range []*site{first, second} {
		x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(uint64(7+n), job, uint32(n))}})
		start.Nodes = append(start.Nodes, &volleyv1.GangNode{
			Worker: x.s.hello.GetName(), Addr: "127.0.0.1", PeerAddr: x.s.hello.GetPeerAddr(), LeaseId: uint64(7 + n),
		})
	}
	for n, x := range []*site{first, second} {
		x.s.awaitReady(uint64(7 + n))
		x.s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{{
			LeaseId: uint64(7 + n), Nodes: start.Nodes, MasterAddr: start.MasterAddr, MasterPort: start.MasterPort, Secret: start.Secret,
		}}})
	}
	awaitFile(t, out+".1")
	awaitFile(t, out+".0")
	b, err := os.ReadFile(out + ".0")
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(b)), start
}

// shell runs a line on a host as `volley rsh` does: what it has said, stderr behind
// stdout, since nothing orders the two, and its last frame.
func shell(t *testing.T, socket, host, line, stdin string) (out string, last rsh.Kind, data string) {
	t.Helper()
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	b, err := (&rsh.Request{Host: host, Line: line}).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(b); err != nil {
		t.Fatal(err)
	}
	in, buf, problems := bufio.NewReader(conn), make([]byte, rsh.MaxFrame), ""
	for {
		k, data, err := rsh.Read(in, buf)
		if err != nil {
			t.Fatalf("after %q: %v", out, err)
		}
		switch k {
		case rsh.Ready:
			// A program that reads nothing may have ended already. If it has not, its output tells.
			_ = rsh.Write(conn, rsh.Stdin, []byte(stdin))
			_ = rsh.Write(conn, rsh.StdinEnd, nil)
		case rsh.Stdout:
			out += string(data)
		case rsh.Stderr:
			problems += string(data)
		case rsh.StdinAck:
		default:
			return out + problems, k, string(data)
		}
	}
}

func TestRemoteShell(t *testing.T) {
	t.Parallel()
	ca, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	if err != nil {
		t.Fatal(err)
	}
	a, b := peerSite(t, ca, "a"), peerSite(t, ca, "b")
	socket, start := pair(t, a, b)
	for n, host := range []string{multinode.HostName(1, 0), multinode.HostName(1, 1)} {
		out, k, code := shell(t, socket, host, `echo "$RANK $VOLLEY_NODE"; cat; echo err >&2; exit 9`, "input\n")
		if want := []string{"0 a\ninput\nerr\n", "1 b\ninput\nerr\n"}[n]; out != want || k != rsh.Exit || code != "\x09" {
			t.Errorf("%s: %q, %v %q", host, out, k, code)
		}
	}
	if _, k, text := shell(t, socket, "elsewhere", "true", ""); k != rsh.Error || !strings.Contains(text, "job1-node0 to job1-node1") {
		t.Errorf("an unknown host: %v %q", k, text)
	}
	if _, k, text := shell(t, socket, multinode.HostName(1, 1), "kill -9 $$", ""); k != rsh.Exit || text != "\x89" {
		t.Errorf("%v %q", k, text)
	}

	// Who is not of the cluster, no worker of it, or does not know the secret.
	at := b.s.hello.GetPeerAddr()
	call := func(creds credentials.TransportCredentials, x *volleyv1.ExecStart) (*volleyv1.ExecEnd, error) {
		conn, err := grpc.NewClient("passthrough:///"+at, grpc.WithTransportCredentials(creds))
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		s, err := volleyv1.NewPeerServiceClient(conn).Exec(ctx)
		if err != nil {
			return nil, err
		}
		_ = s.Send(&volleyv1.ExecRequest{Start: x}) // Recv says why
		for {
			m, err := s.Recv()
			if err != nil {
				return nil, err
			}
			if m.GetEnd() != nil {
				return m.GetEnd(), nil
			}
		}
	}
	as := func(src pki.Source, name string) credentials.TransportCredentials {
		return credentials.NewTLS(pki.PeerClientTLS(src, pki.Worker, name, func(pki.Identity) error { return nil }, "h2"))
	}
	good := &volleyv1.ExecStart{Job: 1, Attempt: 1, Node: 1, Secret: start.GetSecret(), Line: "exit 3"}
	mine := identity(t, ca, pki.Worker, "c")
	if end, err := call(as(mine, "b"), good); err != nil || end.GetExitCode() != 3 {
		t.Errorf("a worker with the secret: %v %v", end, err)
	}
	for what, x := range map[string]*volleyv1.ExecStart{
		"another secret":  {Job: 1, Attempt: 1, Node: 1, Secret: []byte("of these two alonE"), Line: "exit 3"},
		"another node":    {Job: 1, Attempt: 1, Node: 0, Secret: start.GetSecret(), Line: "exit 3"},
		"another attempt": {Job: 1, Attempt: 2, Node: 1, Secret: start.GetSecret(), Line: "exit 3"},
		"another job":     {Job: 2, Attempt: 1, Node: 1, Secret: start.GetSecret(), Line: "exit 3"},
	} {
		if end, err := call(as(mine, "b"), x); err != nil || end.GetError() == "" {
			t.Errorf("%s: %v %v", what, end, err)
		}
	}
	if _, err := call(as(mine, "b"), &volleyv1.ExecStart{Job: 1, Attempt: 1, Node: 1}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("no secret: %v", err)
	}
	foreign, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	if err != nil {
		t.Fatal(err)
	}
	for what, creds := range map[string]credentials.TransportCredentials{
		"a submitter":                as(identity(t, ca, pki.Submitter, "c"), "b"),
		"a coordinator":              as(identity(t, ca, pki.Coordinator, "c"), "b"),
		"a worker elsewhere":         as(identity(t, foreign, pki.Worker, "c"), "b"),
		"who wants another worker":   as(mine, "a"),
		"nobody, without encryption": insecure.NewCredentials(),
	} {
		if end, err := call(creds, good); err == nil {
			t.Errorf("%s was let in: %v", what, end)
		}
	}
	// Other calls are refused.
	conn, err := grpc.NewClient("passthrough:///"+at, grpc.WithTransportCredentials(as(mine, "b")))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.Invoke(t.Context(), "/volley.v1.JobService/ListJobs", &volleyv1.ListJobsRequest{}, &volleyv1.ListJobsResponse{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("another call: %v", err)
	}

	// What runs beside a rank ends with it.
	ended := make(chan rsh.Kind, 1)
	marker := filepath.Join(t.TempDir(), "up")
	go func() {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			ended <- 0
			return
		}
		defer conn.Close()
		b, _ := (&rsh.Request{Host: multinode.HostName(1, 1), Line: "touch " + marker + "; exec sleep 1000"}).Append(nil)
		_, _ = conn.Write(b)
		in, buf := bufio.NewReader(conn), make([]byte, rsh.MaxFrame)
		for {
			k, _, err := rsh.Read(in, buf)
			if err != nil || slices.Contains([]rsh.Kind{rsh.Exit, rsh.Error}, k) {
				ended <- k
				return
			}
		}
	}()
	awaitFile(t, marker)
	b.s.send(&volleyv1.ConnectResponse{Revokes: []*volleyv1.Revoke{{LeaseId: 8, Kill: true}}})
	if k := <-ended; k != rsh.Exit {
		t.Errorf("its end is told as %v", k)
	}
	b.s.collect(b.led, true, "end", func() bool { return b.led.finished(8) == 1 })
	if _, k, text := shell(t, socket, multinode.HostName(1, 1), "true", ""); k != rsh.Error || text == "" {
		t.Errorf("a node that has ended: %v %q", k, text)
	}
}

// TestRemoteShellOfOthers: a task that is of no multi-node job starts nothing elsewhere.
func TestRemoteShellOfOthers(t *testing.T) {
	t.Parallel()
	x := newSite(t, 2)
	out := filepath.Join(t.TempDir(), "socket")
	x.grant(&volleyv1.JobSpec{Run: `echo "$VOLLEY_SOCKET" > ` + out + `.new; mv ` + out + `.new ` + out + `; exec sleep 1000`}, 1, 1)
	awaitFile(t, out)
	b, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	if _, k, text := shell(t, strings.TrimSpace(string(b)), multinode.HostName(1, 0), "true", ""); k != rsh.Error || !strings.Contains(text, "multi-node") {
		t.Errorf("%v %q", k, text)
	}
}
