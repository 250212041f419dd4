// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bufio"
	"context"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/rsh"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/multinode"
)

// revoked is a message by which the workers of these names are as of now.
func revoked(names ...string) *volleyv1.ConnectResponse {
	m := &volleyv1.Revocations{}
	for _, name := range names {
		m.Names = append(m.Names, &volleyv1.RevokedName{Name: name, AtMs: time.Now().UnixMilli()})
	}
	return &volleyv1.ConnectResponse{Revoked: m}
}

// TestRevokedPeers: what others run here ends with their certificates, what runs
// there with theirs, and nothing new begins.
func TestRevokedPeers(t *testing.T) {
	t.Parallel()
	ca, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	if err != nil {
		t.Fatal(err)
	}
	a, b := peerSite(t, ca, "a"), peerSite(t, ca, "b")
	socket, start := pair(t, a, b)

	// One that has the secret, and runs something on b.
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	mine := identity(t, ca, pki.Worker, "c")
	begin := func() (volleyv1.PeerService_ExecClient, error) {
		anyone := func(pki.Identity) error { return nil }
		conn, err := grpc.NewClient("passthrough:///"+b.s.hello.GetPeerAddr(),
			grpc.WithTransportCredentials(credentials.NewTLS(pki.PeerClientTLS(mine, pki.Worker, "b", anyone, "h2"))))
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = conn.Close() })
		s, err := volleyv1.NewPeerServiceClient(conn).Exec(ctx)
		if err == nil {
			_ = s.Send(&volleyv1.ExecRequest{Start: &volleyv1.ExecStart{
				Job: 1, Attempt: 1, Node: 1, Secret: start.GetSecret(), Line: "trap '' TERM; echo up; while :; do sleep 0.01; echo more; done",
			}})
		}
		return s, err
	}
	runs, err := begin()
	if err != nil {
		t.Fatal(err)
	}
	if m, err := runs.Recv(); err != nil || !m.GetBegun() {
		t.Fatalf("%v %v", m, err)
	}
	if m, err := runs.Recv(); err != nil || !strings.HasPrefix(string(m.GetStdout()), "up\n") {
		t.Fatalf("%v %v", m, err)
	}
	// And a task on a that runs something there.
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	up := filepath.Join(t.TempDir(), "up")
	line, err := (&rsh.Request{Host: multinode.HostName(1, 1), Line: "touch " + up + "; exec sleep 1000"}).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(line); err != nil {
		t.Fatal(err)
	}
	awaitFile(t, up)

	b.s.send(revoked("c"))
	for err == nil {
		_, err = runs.Recv()
	}
	if status.Code(err) != codes.Unauthenticated || !strings.Contains(err.Error(), "was revoked") {
		t.Errorf("what runs is cut with %v", err)
	}
	if s, err := begin(); err == nil {
		if m, err := s.Recv(); err == nil {
			t.Errorf("let in again: %v", m)
		}
	}
	if out, k, code := shell(t, socket, multinode.HostName(1, 1), "exit 4", ""); k != rsh.Exit || code != "\x04" {
		t.Errorf("another worker: %q %v %q", out, k, code)
	}
	// Its name may have a certificate that is given later.
	b.s.send(&volleyv1.ConnectResponse{Revoked: &volleyv1.Revocations{Names: []*volleyv1.RevokedName{{Name: "a", AtMs: time.Now().Add(-time.Hour).UnixMilli()}}}})
	if out, k, code := shell(t, socket, multinode.HostName(1, 1), "exit 5", ""); k != rsh.Exit || code != "\x05" {
		t.Errorf("another certificate of a worker: %q %v %q", out, k, code)
	}

	// The other direction: a hears of b.
	a.s.send(revoked("b"))
	in, buf := bufio.NewReader(conn), make([]byte, rsh.MaxFrame)
	for {
		k, data, err := rsh.Read(in, buf)
		if err != nil {
			t.Fatal(err)
		}
		if k == rsh.Ready {
			continue
		}
		if k != rsh.Error || !strings.Contains(string(data), "worker/b was revoked") {
			t.Errorf("what runs at another one is cut with %v %q", k, data)
		}
		break
	}
	if _, k, text := shell(t, socket, multinode.HostName(1, 1), "true", ""); k != rsh.Error || !strings.Contains(text, "was revoked") {
		t.Errorf("%v %q", k, text)
	}
}

// TestRemoteShellWithoutCertificates: workers of one machine and user serve each
// other, whoever knows the secret; one with a certificate and one without do not.
func TestRemoteShellWithoutCertificates(t *testing.T) {
	t.Parallel()
	a, b := peerSite(t, nil, "a"), peerSite(t, nil, "b")
	socket, _ := pair(t, a, b)
	for n, host := range []string{multinode.HostName(1, 0), multinode.HostName(1, 1)} {
		out, k, code := shell(t, socket, host, `echo "$RANK $VOLLEY_NODE"; cat; echo err >&2; exit 9`, "input\n")
		if want := []string{"0 a\ninput\nerr\n", "1 b\ninput\nerr\n"}[n]; out != want || k != rsh.Exit || code != "\x09" {
			t.Errorf("%s: %q, %v %q", host, out, k, code)
		}
	}
	ca, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	if err != nil {
		t.Fatal(err)
	}
	socket, _ = pair(t, peerSite(t, ca, "c"), peerSite(t, nil, "d"))
	if _, k, text := shell(t, socket, multinode.HostName(1, 1), "true", ""); k != rsh.Error || !strings.Contains(text, "certificate") {
		t.Errorf("%v %q", k, text)
	}
}
