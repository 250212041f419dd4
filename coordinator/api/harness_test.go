// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// counted counts the views, which are what watchers cost.
type counted struct {
	*engine.Engine
	views atomic.Int64
}

func (c *counted) View(ctx context.Context, f func(*state.State)) error {
	c.views.Add(1)
	return c.Engine.View(ctx, f)
}

// cluster is the API on a real engine and dispatcher, reached over gRPC.
type cluster struct {
	*dispatchtest.Cluster
	dir    string
	engine *counted
	api    *Server
	blobs  *blob.Store
	// openStore may be nil.
	openStore func(context.Context) (objstore.Store, error)

	volleyv1.JobServiceClient
	cluster volleyv1.ClusterServiceClient
	files   volleyv1.BlobServiceClient
}

func newCluster(t testing.TB, o engine.Options) *cluster {
	t.Helper()
	c := &cluster{dir: t.TempDir()}
	dispatchtest.New(t, dispatchtest.Config{Engine: o, Serve: c.serve})
	return c
}

// serve adds the API to a coordinator that starts.
func (c *cluster) serve(base *dispatchtest.Cluster, server *grpc.Server) (release func(*state.State, []state.Effect), stop func()) {
	c.Cluster = base
	var err error
	if c.blobs, err = blob.Open(c.dir); err != nil {
		c.Fatal(err)
	}
	c.engine = &counted{Engine: c.Engine}
	c.api = New(Config{Engine: c.engine, Workers: c.Dispatch, Images: c.Dispatch.Images(), Blobs: c.blobs, OpenStore: c.openStore, Version: "v1"})
	c.api.Register(server)
	c.JobServiceClient = volleyv1.NewJobServiceClient(c.Conn)
	c.cluster, c.files = volleyv1.NewClusterServiceClient(c.Conn), volleyv1.NewBlobServiceClient(c.Conn)
	return c.api.Release, c.api.Close
}

func array(name string, size uint64) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Name: name, Command: []string{"true"}, Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: size}}}
}

func single(name string) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Name: name, Command: []string{"true"}}
}

// sweep is a list of x values.
func sweep(name string, xs ...int64) *volleyv1.JobSpec {
	var values []*volleyv1.Value
	for _, x := range xs {
		values = append(values, &volleyv1.Value{Kind: &volleyv1.Value_IntValue{IntValue: x}})
	}
	return &volleyv1.JobSpec{Name: name, Command: []string{"f", "{x}"}, Space: &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{
		Sampler: volleyv1.Sampler_SAMPLER_GRID,
		Params:  []*volleyv1.Param{{Name: "x", Axis: &volleyv1.Param_Choices{Choices: &volleyv1.Choices{Values: values}}}},
	}}}}
}

func (c *cluster) submit(spec *volleyv1.JobSpec) string {
	c.Helper()
	r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
	if err != nil {
		c.Fatal(err)
	}
	return r.GetJobId()
}

// number of a job that exists.
func (c *cluster) number(id string) (n uint64) {
	c.Helper()
	c.View(func(s *state.State) { n, _, _, _ = request.LookupJob(s, request.Caller{}, id) })
	return n
}

func (c *cluster) ended(id string) *volleyv1.Job {
	c.Helper()
	n := c.number(id)
	c.Until("job "+id+" ends", func(s *state.State) bool { return s.Job(n).Terminal() })
	return c.describe(id).GetJob()
}

func (c *cluster) running(id string, tasks uint64) {
	c.Helper()
	n := c.number(id)
	c.Until("tasks of job "+id+" run", func(s *state.State) bool { return s.Job(n).Counts().GetRunning() == tasks })
}

func (c *cluster) describe(id string) *volleyv1.JobDetail {
	c.Helper()
	r, err := c.DescribeJobs(c.Ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{id}, WithSpec: true})
	if err != nil {
		c.Fatal(err)
	}
	if len(r.GetJobs()) != 1 {
		c.Fatalf("there is no job %s", id)
	}
	return r.GetJobs()[0]
}

func (c *cluster) results(req *volleyv1.ListResultsRequest) (rows []*volleyv1.Child, messages int) {
	c.Helper()
	s, err := c.ListResults(c.Ctx, req)
	if err != nil {
		c.Fatal(err)
	}
	for {
		m, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return rows, messages
		}
		if err != nil {
			c.Fatal(err)
		}
		messages++
		rows = append(rows, m.GetRows()...)
	}
}

func wantStatus(t testing.TB, err error, code codes.Code, texts ...string) {
	t.Helper()
	if status.Code(err) != code {
		t.Errorf("error is %v, want %s", err, code)
	}
	for _, text := range texts {
		if !strings.Contains(status.Convert(err).Message(), text) {
			t.Errorf("error %q lacks %q", err, text)
		}
	}
}
