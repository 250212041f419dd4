// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRevokedPeer: a worker that runs a program for another one ends it as soon as
// the other one's certificate is revoked, and lets it in no more, although it knows
// the secret of the job.
func TestRevokedPeer(t *testing.T) {
	t.Parallel()
	c := newGossips(t, 1)
	c.worker("w1")
	c.well("w1")
	ca, err := pki.LoadCA(filepath.Join(c.data("c1"), "identity"))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "gang.yaml")
	must(t, os.WriteFile(file, []byte("name: gang\nrun: exec sleep 100000\nmultiNode: {nodes: 2, shareWorkers: true}\nresources: {cpu: 1}\n"), 0o600))
	c.must("submit", file, "--context", "test")
	// What only the job's workers know.
	start := &volleyv1.GangStart{}
	c.until("the start of the job", func() bool {
		list, err := filepath.Glob(filepath.Join(c.data("w1"), "gangs", "[0-9]*"))
		if err != nil || len(list) != 1 {
			return false
		}
		b, err := os.ReadFile(list[0])
		must(t, err)
		m := &volleyv1.ConnectResponse{}
		must(t, proto.Unmarshal(b, m))
		start = m.GetGangStarts()[0]
		return true
	})
	mine := issue(t, ca, pki.Identity{Role: pki.Worker, Name: "w9"}, time.Hour)
	call := func() (volleyv1.PeerService_ExecClient, error) {
		conn, err := grpc.NewClient("passthrough:///"+start.GetNodes()[0].GetPeerAddr(), grpc.WithTransportCredentials(credentials.NewTLS(shows(certificate(t, mine), "h2"))))
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		s, err := volleyv1.NewPeerServiceClient(conn).Exec(c.ctx)
		if err == nil {
			err = s.Send(&volleyv1.ExecRequest{Start: &volleyv1.ExecStart{Job: 1, Attempt: 1, Secret: start.GetSecret(), Line: "echo up; exec sleep 100000"}})
		}
		return s, err
	}
	s, err := call()
	must(t, err)
	for said := ""; said != "up\n"; {
		m, err := s.Recv()
		if err != nil {
			t.Fatalf("%q, then %v", said, err)
		}
		said += string(m.GetStdout())
	}
	c.must("identity", "revoke", "worker/w9", "--context", "test")
	revoked := time.Now()
	m, err := s.Recv()
	t.Logf("cut %s after the revocation was confirmed", time.Since(revoked))
	if status.Code(err) != codes.Unauthenticated || !strings.Contains(err.Error(), "worker/w9 was revoked") {
		t.Errorf("%v %v", m, err)
	}
	if s, err = call(); err == nil {
		if m, err = s.Recv(); err == nil {
			t.Errorf("let in again: %v", m)
		}
	}
	if out := c.must("show", "gang", "--context", "test"); !strings.Contains(out, "RUNNING") {
		t.Errorf("the job has suffered:\n%s", out)
	}
}
