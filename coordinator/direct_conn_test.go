// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// echoingJobs describes each id as a job, and refuses whatever comes over its connection.
type echoingJobs struct {
	volleyv1.UnimplementedJobServiceServer
	grpc.ClientConnInterface
}

func (echoingJobs) DescribeJobs(ctx context.Context, r *volleyv1.DescribeJobsRequest) (*volleyv1.DescribeJobsResponse, error) {
	return &volleyv1.DescribeJobsResponse{Jobs: []*volleyv1.JobDetail{{Job: &volleyv1.Job{Id: r.GetJobIds()[0]}}}}, ctx.Err()
}

func (echoingJobs) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.Aborted, "over the connection")
}

func TestDirectCallsPassTheInterceptors(t *testing.T) {
	t.Parallel()
	var seen []string
	note := func(name string) grpc.UnaryServerInterceptor {
		return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			keys := metadata.ValueFromIncomingContext(ctx, "key")
			if outgoing, _ := metadata.FromOutgoingContext(ctx); len(keys) != 1 || len(outgoing) != 0 || info.FullMethod != volleyv1.JobService_DescribeJobs_FullMethodName {
				return nil, status.Error(codes.Unauthenticated, name)
			}
			seen = append(seen, name+" "+keys[0])
			return next(ctx, req)
		}
	}
	conn := newDirectConn(echoingJobs{}, []grpc.UnaryServerInterceptor{note("first"), note("second")})
	volleyv1.RegisterJobServiceServer(conn, echoingJobs{})
	jobs, brief := volleyv1.NewJobServiceClient(conn), &volleyv1.DescribeJobsRequest{JobIds: []string{"7"}, Brief: true}
	keyed := metadata.AppendToOutgoingContext(t.Context(), "key", "k")
	if r, err := jobs.DescribeJobs(keyed, brief); err != nil || r.GetJobs()[0].GetJob().GetId() != "7" || !slices.Equal(seen, []string{"first k", "second k"}) {
		t.Errorf("got %v, %v through %v", r, err, seen)
	}
	cancelled, cancel := context.WithCancel(keyed)
	cancel()
	for want, call := range map[codes.Code]func() (any, error){
		codes.Unauthenticated: func() (any, error) { return jobs.DescribeJobs(t.Context(), brief) },
		codes.Canceled:        func() (any, error) { return jobs.DescribeJobs(cancelled, brief) },
		codes.Aborted:         func() (any, error) { return jobs.DescribeJobs(keyed, &volleyv1.DescribeJobsRequest{}) },
	} {
		if _, err := call(); status.Code(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
