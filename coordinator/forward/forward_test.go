// SPDX-License-Identifier: Apache-2.0

package forward

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const patience = 3 * time.Minute

// group is coordinators of which one leads.
type group struct {
	t     *testing.T
	mu    sync.Mutex
	lead  string
	nodes map[string]*node
}

// node is a coordinator whose services note what they are asked.
type node struct {
	volleyv1.UnimplementedJobServiceServer
	volleyv1.UnimplementedBlobServiceServer
	g       *group
	id      string
	l       *bufconn.Listener
	server  *grpc.Server
	forward *Forwarder
	client  *grpc.ClientConn

	mu      sync.Mutex
	calls   int
	md      metadata.MD
	expires bool
	// serve takes the place of the services' work; may be nil.
	serve func(ctx context.Context, call int) error
}

func newGroup(t *testing.T, ids ...string) *group {
	g := &group{t: t, nodes: map[string]*node{}}
	for _, id := range ids {
		n := &node{g: g, id: id}
		g.nodes[id] = n
		n.forward = New(Config{
			Self: id, Wait: 500 * time.Millisecond, Dial: g.dial,
			Leader: func() Leader {
				g.mu.Lock()
				defer g.mu.Unlock()
				return Leader{ID: g.lead, Addr: g.lead, Here: g.lead == id}
			},
			Local: []string{volleyv1.JobService_ListJobs_FullMethodName},
		})
		t.Cleanup(n.forward.Close)
		n.start()
		t.Cleanup(func() { n.server.Stop() })
		c, err := g.dial(id)
		if err != nil {
			t.Fatal(err)
		}
		n.client = c
		t.Cleanup(func() { _ = c.Close() })
	}
	return g
}

func (n *node) start() {
	n.g.mu.Lock()
	n.l = bufconn.Listen(1 << 16)
	l := n.l
	n.g.mu.Unlock()
	n.server = grpc.NewServer(grpc.UnaryInterceptor(n.forward.Unary()), grpc.StreamInterceptor(n.forward.Stream()))
	volleyv1.RegisterJobServiceServer(n.server, n)
	volleyv1.RegisterBlobServiceServer(n.server, n)
	go func() { _ = n.server.Serve(l) }()
}

func (g *group) dial(addr string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			g.mu.Lock()
			n := g.nodes[addr]
			g.mu.Unlock()
			if n == nil {
				return nil, errors.New("nobody is there")
			}
			return n.l.DialContext(ctx)
		}))
}

func (g *group) elect(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lead = id
}

func (n *node) jobs() volleyv1.JobServiceClient { return volleyv1.NewJobServiceClient(n.client) }

func (n *node) took(ctx context.Context) error {
	n.mu.Lock()
	n.calls++
	call := n.calls
	n.md, _ = metadata.FromIncomingContext(ctx)
	_, n.expires = ctx.Deadline()
	serve := n.serve
	n.mu.Unlock()
	if serve != nil {
		return serve(ctx, call)
	}
	return nil
}

func (n *node) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.calls
}

func (n *node) SubmitJob(ctx context.Context, _ *volleyv1.SubmitJobRequest) (*volleyv1.SubmitJobResponse, error) {
	_ = grpc.SetHeader(ctx, metadata.Pairs("x-served-by", n.id))
	return &volleyv1.SubmitJobResponse{JobId: n.id}, n.took(ctx)
}

func (n *node) ListJobs(ctx context.Context, _ *volleyv1.ListJobsRequest) (*volleyv1.ListJobsResponse, error) {
	return &volleyv1.ListJobsResponse{NextPageToken: n.id}, n.took(ctx)
}

func (n *node) WatchJob(_ *volleyv1.WatchJobRequest, s grpc.ServerStreamingServer[volleyv1.WatchJobResponse]) error {
	if err := s.Send(&volleyv1.WatchJobResponse{Job: &volleyv1.Job{Id: n.id}}); err != nil {
		return err
	}
	return n.took(s.Context())
}

func (n *node) PutBlob(s grpc.ClientStreamingServer[volleyv1.PutBlobRequest, volleyv1.PutBlobResponse]) error {
	total := 0
	for {
		m, err := s.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		total += len(m.GetData())
	}
	if total != 3*1000 {
		return status.Errorf(codes.DataLoss, "%d bytes", total)
	}
	if err := n.took(s.Context()); err != nil {
		return err
	}
	return s.SendAndClose(&volleyv1.PutBlobResponse{})
}

func limit(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

func TestUnaryGoesToTheLeader(t *testing.T) {
	t.Parallel()
	g := newGroup(t, "a", "b")
	a, b := g.nodes["a"], g.nodes["b"]
	g.elect("b")
	ctx := metadata.AppendToOutgoingContext(limit(t), "x-mine", "kept", "authorization", "Bearer secret", hereKey+"-not", "dropped")
	var header metadata.MD
	r, err := a.jobs().SubmitJob(ctx, &volleyv1.SubmitJobRequest{}, grpc.Header(&header))
	if err != nil || r.GetJobId() != "b" {
		t.Fatalf("answer is %v, %v", r, err)
	}
	if got := header.Get("x-served-by"); len(got) != 1 || got[0] != "b" {
		t.Errorf("header is %v", header)
	}
	if b.md.Get("x-mine")[0] != "kept" || len(b.md.Get("authorization")) > 0 || len(b.md.Get(hereKey+"-not")) > 0 || b.md.Get(forwardedByKey)[0] != "a" || !b.expires {
		t.Errorf("the leader sees %v, deadline %v", b.md, b.expires)
	}
	if l, err := a.jobs().ListJobs(ctx, &volleyv1.ListJobsRequest{}); err != nil || l.GetNextPageToken() != "a" {
		t.Errorf("a local method was served by %v, %v", l, err)
	}
	if r, err := a.jobs().SubmitJob(Here(ctx), &volleyv1.SubmitJobRequest{}); err != nil || r.GetJobId() != "a" {
		t.Errorf("a call for whoever receives it was served by %v, %v", r, err)
	}
}

// TestNoLoop: two that believe of each other that they lead.
func TestNoLoop(t *testing.T) {
	t.Parallel()
	g := newGroup(t, "a", "b")
	believe := func(n *node, id string) {
		n.forward.cfg.Leader = func() Leader { return Leader{ID: id, Addr: id} }
		n.forward.pool.cfg.Leader = n.forward.cfg.Leader
	}
	believe(g.nodes["a"], "b")
	believe(g.nodes["b"], "a")
	_, err := g.nodes["a"].jobs().SubmitJob(limit(t), &volleyv1.SubmitJobRequest{})
	d := Detail(err)
	if d == nil || !d.GetUntouched() || !strings.Contains(err.Error(), "a asked b at b") {
		t.Errorf("error is %v, detail %v", err, d)
	}
	if n := g.nodes["a"].count() + g.nodes["b"].count(); n != 0 {
		t.Errorf("%d calls were served", n)
	}
}

func TestNobodyLeads(t *testing.T) {
	t.Parallel()
	g := newGroup(t, "a", "b")
	_, err := g.nodes["a"].jobs().SubmitJob(limit(t), &volleyv1.SubmitJobRequest{})
	if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "a was asked") {
		t.Errorf("error is %v", err)
	}
	// One that is elected in time serves.
	served := make(chan error, 1)
	go func() {
		_, err := g.nodes["a"].jobs().SubmitJob(limit(t), &volleyv1.SubmitJobRequest{})
		served <- err
	}()
	g.elect("b")
	if err := <-served; err != nil {
		t.Error(err)
	}
}

// TestUnknownOutcome: a leader that dies with a call in hand. What has a key is
// repeated, what has none is not.
func TestUnknownOutcome(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"", "k"} {
		g := newGroup(t, "a", "b", "c")
		a, b, c := g.nodes["a"], g.nodes["b"], g.nodes["c"]
		g.elect("b")
		b.serve = func(ctx context.Context, _ int) error {
			g.elect("c") // b is stopped: it never answers, and its connection stands
			<-ctx.Done()
			return ctx.Err()
		}
		r, err := a.jobs().SubmitJob(limit(t), &volleyv1.SubmitJobRequest{IdempotencyKey: key})
		if key != "" && (err != nil || r.GetJobId() != "c" || c.count() != 1) {
			t.Errorf("with a key: %v, %v", r, err)
		}
		if key == "" && (status.Code(err) != codes.Unavailable || c.count() != 0 || !strings.Contains(err.Error(), "is unknown")) {
			t.Errorf("without a key: %v, c served %d", err, c.count())
		}
	}
}

func TestStreams(t *testing.T) {
	t.Parallel()
	g := newGroup(t, "a", "b", "c")
	a, b := g.nodes["a"], g.nodes["b"]
	g.elect("b")
	put, err := volleyv1.NewBlobServiceClient(a.client).PutBlob(limit(t))
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := put.Send(&volleyv1.PutBlobRequest{Data: make([]byte, 1000)}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := put.CloseAndRecv(); err != nil || b.count() != 1 {
		t.Errorf("put: %v, b served %d", err, b.count())
	}

	ended := make(chan struct{})
	b.serve = func(ctx context.Context, _ int) error {
		defer close(ended)
		<-ctx.Done()
		return ctx.Err()
	}
	ctx, cancel := context.WithCancel(limit(t))
	w, err := a.jobs().WatchJob(ctx, &volleyv1.WatchJobRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := w.Recv(); err != nil || m.GetJob().GetId() != "b" {
		t.Fatalf("first message is %v, %v", m, err)
	}
	cancel() // reaches the leader
	select {
	case <-ended:
	case <-limit(t).Done():
		t.Fatal("the leader was not told")
	}

	// A change of leaders ends what was heard of, for the caller to begin anew.
	b.serve = func(ctx context.Context, _ int) error {
		<-ctx.Done()
		return ctx.Err()
	}
	if w, err = a.jobs().WatchJob(limit(t), &volleyv1.WatchJobRequest{}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Recv(); err != nil {
		t.Fatal(err)
	}
	g.elect("c")
	if _, err := w.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("the watch ended with %v", err)
	}
	// This coordinator itself comes to lead while a stream waits for a leader.
	g.elect("")
	done := make(chan string, 1)
	go func() {
		w, err := a.jobs().WatchJob(limit(t), &volleyv1.WatchJobRequest{})
		if err != nil {
			done <- err.Error()
			return
		}
		m, err := w.Recv()
		if err != nil {
			done <- err.Error()
			return
		}
		done <- m.GetJob().GetId()
	}()
	g.elect("a")
	if got := <-done; got != "a" {
		t.Errorf("served by %s", got)
	}
}
