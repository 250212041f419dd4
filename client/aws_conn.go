// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/cluster/credential"
)

// awsConn is the connection of [Aws.Conn].
type awsConn struct {
	grpc.ClientConnInterface
	client *Client
}

func (c awsConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	return c.client.wrap(ctx, "", c.ClientConnInterface.Invoke(credential.WithUser(ctx), method, request, response, options...))
}
