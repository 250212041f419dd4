// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"
	"maps"
	"sync"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Service has the operations of AWS Batch and CloudWatch Logs.
type Service struct {
	api        *clients
	operations map[string]operation
}

// clients are the services of the coordinator.
type clients struct {
	jobs        volleyv1.JobServiceClient
	cluster     volleyv1.ClusterServiceClient
	definitions volleyv1.DefinitionServiceClient
	queues      volleyv1.QueueServiceClient
	pools       volleyv1.PoolServiceClient
	shares      volleyv1.ShareServiceClient
	limits      volleyv1.LimitServiceClient
	images      volleyv1.ImageServiceClient
	tags        volleyv1.TagServiceClient
	aws         volleyv1.AwsServiceClient

	// policyChanges orders the changes of scheduling policies, which take several calls. Terraform makes them side by side.
	policyChanges sync.Mutex
}

// NewService returns the operations of the coordinator at the other end of conn.
func NewService(conn grpc.ClientConnInterface) *Service {
	api := &clients{
		jobs: volleyv1.NewJobServiceClient(conn), cluster: volleyv1.NewClusterServiceClient(conn),
		definitions: volleyv1.NewDefinitionServiceClient(conn), queues: volleyv1.NewQueueServiceClient(conn),
		pools: volleyv1.NewPoolServiceClient(conn), shares: volleyv1.NewShareServiceClient(conn),
		limits: volleyv1.NewLimitServiceClient(conn), images: volleyv1.NewImageServiceClient(conn),
		tags: volleyv1.NewTagServiceClient(conn), aws: volleyv1.NewAwsServiceClient(conn),
	}
	s := &Service{api: api, operations: map[string]operation{}}
	for _, group := range []map[string]operation{
		// One line for each group of operations.
		environmentOperations{api}.operations(),
		queueOperations{api}.operations(),
		newJobOperations(api).operations(),
		logOperations{api}.operations(),
		consumableOperations{api}.operations(),
		policyOperations{api}.operations(),
		definitionOperations{api}.operations(),
		tagOperations{api}.operations(),
	} {
		maps.Copy(s.operations, group)
	}
	return s
}

// Call is what an operation knows of its request beside the body.
type Call struct {
	awsid.Scope
	// JobPrefix begins the UUIDs of the cluster's jobs.
	JobPrefix string
	// Settings has the defaults filled in. It must not be written to.
	Settings *volleyv1.AwsSettings
	// InvocationID is the same in every try of one call of an SDK, which makes it an idempotency key. It has at
	// most 64 printable ASCII characters. Empty: the client sent none.
	InvocationID string
}

// NewCall reads the cluster's settings, for calls in a region.
func (s *Service) NewCall(ctx context.Context, region string) (*Call, error) {
	r, err := s.api.aws.GetAwsSettings(ctx, &volleyv1.GetAwsSettingsRequest{})
	if err != nil {
		return nil, toError(err)
	}
	return newCall(r, region), nil
}

func newCall(r *volleyv1.GetAwsSettingsResponse, region string) *Call {
	return &Call{Scope: awsid.Scope{Region: region, Account: r.GetSettings().GetAccount()}, JobPrefix: r.GetJobIdPrefix(), Settings: r.GetSettings()}
}

// Invoke runs an operation, such as "SubmitJob", with its request and response in JSON. What AWS has in the
// path or query of a request is a member of the JSON here. The error is an [*Error].
func (s *Service) Invoke(ctx context.Context, call *Call, name string, request []byte) ([]byte, error) {
	op, ok := s.operations[name]
	if !ok {
		return nil, clientError("Volley does not support the operation %q", name)
	}
	response, err := op(ctx, call, request)
	if err != nil {
		return nil, toError(err)
	}
	return response, nil
}
