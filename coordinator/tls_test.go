// SPDX-License-Identifier: Apache-2.0

//test:system

package coordinator

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// secure gives a trio an authority, and answers with it.
func (c *trio) secure() *pki.CA {
	c.t.Helper()
	ca, err := pki.CreateCA(filepath.Join(c.t.TempDir(), "ca"), pki.NewClusterID())
	if err != nil {
		c.t.Fatal(err)
	}
	for i := range three {
		c.conf[i].Token, c.conf[i].CA = "", ca
		c.conf[i].TLS = c.identity(ca, pki.Identity{Role: pki.Coordinator, Name: c.conf[i].Cluster.NodeID})
	}
	return ca
}

func (c *trio) identity(ca *pki.CA, id pki.Identity) *pki.Dir {
	c.t.Helper()
	dir := filepath.Join(c.t.TempDir(), "identity")
	if _, err := ca.Issue(dir, id, 0); err != nil {
		c.t.Fatal(err)
	}
	d, err := pki.OpenDir(dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return d
}

func dialTLS(t testing.TB, addr string, conf *tls.Config, o ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+addr, append(o, grpc.WithTransportCredentials(credentials.NewTLS(conf)))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// agentTLS is agent with a certificate.
func (c *trio) agentTLS(ca *pki.CA, name string, x worker.Executor, addrs ...string) {
	c.t.Helper()
	w := pki.ClientTLS(c.identity(ca, pki.Identity{Role: pki.Worker, Name: name}), "h2")
	f, err := client.NewFinder(addrs, func(_ context.Context, addr string) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///"+addr, append(worker.DialOptions(), grpc.WithTransportCredentials(credentials.NewTLS(w)))...)
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.run(name, x, f)
}

// TestTLSCluster: one port for callers and journals, certificates for both, the
// caller's identity goes along with a forwarded call, a failover changes nothing.
func TestTLSCluster(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	ca := c.secure()
	c.startAll()
	at := c.follower()
	ctx := limit(t)
	as := func(role pki.Role) volleyv1.JobServiceClient {
		conf := pki.ClientTLS(c.identity(ca, pki.Identity{Role: role, Name: "somebody"}), "h2")
		return volleyv1.NewJobServiceClient(dialTLS(t, c.addrs[at], conf))
	}
	submit := func(j volleyv1.JobServiceClient) (string, error) {
		r, err := j.SubmitJob(ctx, &volleyv1.SubmitJobRequest{Spec: array(500)})
		return r.GetJobId(), err
	}
	if _, err := submit(as(pki.Viewer)); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a viewer submits: %v", err)
	}
	stranger := dialTLS(t, c.addrs[at], pki.PinnedTLS(ca.Fingerprint(), "h2"))
	if _, err := submit(volleyv1.NewJobServiceClient(stranger)); status.Code(err) != codes.Unauthenticated {
		t.Errorf("a stranger submits: %v", err)
	}
	mine := as(pki.Submitter)
	id, err := submit(mine)
	if err != nil {
		t.Fatal(err)
	}
	// The first half before a failover, the rest after.
	x := &tally{runs: map[string]int{}}
	c.agentTLS(ca, "w", x, c.addrs[at])
	c.kill(c.leader())
	c.leader()
	for {
		r, err := mine.DescribeJobs(ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{id}})
		if err != nil && status.Code(err) != codes.Unavailable {
			t.Fatal(err)
		}
		if err == nil && client.Terminal(r.GetJobs()[0].GetJob().GetState()) {
			if n := r.GetJobs()[0].GetJob().GetCounts().GetSucceeded(); n != 500 {
				t.Errorf("%d succeeded", n)
			}
			break
		}
	}
}

// TestOnlyCoordinatorsReachJournal: a certificate of another role gets no answer.
func TestOnlyCoordinatorsReachJournal(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	ca := c.secure()
	c.startAll()
	// As one node greets another: name, whom it wants, its address, formats. Who is
	// let in is answered; who is not gets no byte, however long that takes.
	hello := append([]byte("volleyJ\x01"), 2, 0, 'c', '9', 0, 0, 0, 0)
	for range 3 {
		hello = binary.LittleEndian.AppendUint32(hello, 1)
	}
	knockAt := func(src pki.Source) error {
		d := tls.Dialer{Config: pki.ClientTLS(src, protoRaft)}
		conn, err := d.DialContext(limit(t), "tcp", c.addrs[0])
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
			return err
		}
		if _, err := conn.Write(hello); err != nil {
			return err // it is cut off already
		}
		// TLS 1.3: what the other side thinks of the certificate is known at the
		// first read.
		_, err = conn.Read(make([]byte, 1))
		if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
			t.Error("neither answered nor cut off")
		}
		return err
	}
	if err := knockAt(c.identity(ca, pki.Identity{Role: pki.Admin, Name: "root"})); err == nil {
		t.Error("an admin was let in")
	}
	if err := knockAt(c.identity(ca, pki.Identity{Role: pki.Worker, Name: "w"})); err == nil {
		t.Error("a worker was let in")
	}
	if err := knockAt(c.identity(ca, pki.Identity{Role: pki.Coordinator, Name: "c9"})); err != nil {
		t.Errorf("a coordinator was not let in: %v", err)
	}
	other, err := pki.CreateCA(filepath.Join(t.TempDir(), "ca"), ca.Cluster())
	if err != nil {
		t.Fatal(err)
	}
	if err := knockAt(c.identity(other, pki.Identity{Role: pki.Coordinator, Name: "c9"})); err == nil {
		t.Error("a coordinator of another authority was let in")
	}
	// Garbage neither hurts nor stays.
	raw, err := new(net.Dialer).DialContext(limit(t), "tcp", c.addrs[0])
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	if _, err := raw.Write([]byte("VOLLEY-RAFT/1 secret\n" + string(make([]byte, 5000)))); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, raw); err != nil {
		t.Logf("garbage was answered with: %v", err)
	}
	c.leader()
}
