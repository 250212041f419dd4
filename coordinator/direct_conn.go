// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"reflect"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// directConn is the connection of the AWS Batch endpoint. The two calls that each poll of a client makes go straight
// to their handlers, through the same interceptors as over the connection within the process: its transport and
// encoding would be a third of the poll. Both only read. Their responses share parts with the state, and must not be
// written to.
type directConn struct {
	grpc.ClientConnInterface
	// interceptors are in the order in which they see a call.
	interceptors []grpc.UnaryServerInterceptor
	methods      map[string]directMethod // by full name
}

type directMethod struct {
	service any
	handler grpc.MethodHandler
}

// newDirectConn returns a connection that uses conn for all other calls. Register the services with it before use.
func newDirectConn(conn grpc.ClientConnInterface, interceptors []grpc.UnaryServerInterceptor) *directConn {
	return &directConn{ClientConnInterface: conn, interceptors: interceptors, methods: map[string]directMethod{}}
}

// RegisterService implements grpc.ServiceRegistrar.
func (c *directConn) RegisterService(desc *grpc.ServiceDesc, service any) {
	for _, m := range desc.Methods {
		c.methods["/"+desc.ServiceName+"/"+m.MethodName] = directMethod{service, m.Handler}
	}
}

func isPollingCall(request any) bool {
	switch r := request.(type) {
	case *volleyv1.GetAwsSettingsRequest:
		return true
	case *volleyv1.DescribeJobsRequest:
		return r.GetBrief() && !r.GetWithSpec()
	}
	return false
}

// Invoke implements grpc.ClientConnInterface.
func (c *directConn) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	m, ok := c.methods[method]
	if !ok || !isPollingCall(request) {
		return c.ClientConnInterface.Invoke(ctx, method, request, response, opts...)
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	ctx = metadata.NewIncomingContext(metadata.NewOutgoingContext(ctx, nil), md)
	answer, err := m.handler(m.service, ctx, func(into any) error { return copyMessage(into, request) }, c.intercept)
	if err != nil {
		if _, ok := status.FromError(err); !ok {
			return status.FromContextError(err).Err()
		}
		return err
	}
	return copyMessage(response, answer)
}

func (c *directConn) intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	for _, interceptor := range slices.Backward(c.interceptors) {
		next := handler
		handler = func(ctx context.Context, request any) (any, error) { return interceptor(ctx, request, info, next) }
	}
	return handler(ctx, request)
}

// copyMessage gives an empty message the fields of another of its type, without copying what they point to.
func copyMessage(into, from any) error {
	target, source := reflect.ValueOf(into), reflect.ValueOf(from)
	if _, ok := into.(proto.Message); !ok || reflect.TypeOf(from) != target.Type() || source.IsNil() {
		return status.Errorf(codes.Internal, "a %T cannot be passed as a %T", from, into)
	}
	// Go's reflection, since that of protobuf takes ten times as long. The unexported fields are the runtime's.
	target, source = target.Elem(), source.Elem()
	for n := range target.NumField() {
		if field := target.Field(n); field.CanSet() {
			field.Set(source.Field(n))
		}
	}
	return nil
}
