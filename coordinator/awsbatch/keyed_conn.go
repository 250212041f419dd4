// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/credential"
)

// keyedConn makes every call on behalf of the key in its context. It refuses a call without one, which would have
// all rights.
type keyedConn struct{ conn grpc.ClientConnInterface }

// signer is who has sent an HTTP request. It is its own key in a context.
type signer struct{ keyID, from string }

var errNoSigner = status.Error(codes.Internal, "a call of the endpoint belongs to no request")

// Invoke implements grpc.ClientConnInterface.
func (c keyedConn) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	s, ok := ctx.Value(signer{}).(signer)
	if !ok {
		return errNoSigner
	}
	return c.conn.Invoke(credential.WithAwsKey(ctx, s.keyID, s.from), method, request, response, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c keyedConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	s, ok := ctx.Value(signer{}).(signer)
	if !ok {
		return nil, errNoSigner
	}
	return c.conn.NewStream(credential.WithAwsKey(ctx, s.keyID, s.from), desc, method, opts...)
}
