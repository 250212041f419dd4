// SPDX-License-Identifier: Apache-2.0

package api

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/request"
)

var errStopping = status.Error(codes.Unavailable, "the coordinator is stopping")

func noNode(name string) error {
	return status.Errorf(codes.NotFound, "there is no node %q: `volley nodes` lists them", request.Clip(name))
}

func noDevice(name string) error {
	return status.Errorf(codes.NotFound, "there is no device %q: `volley gpu ls` lists them", request.Clip(name))
}
