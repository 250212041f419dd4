// SPDX-License-Identifier: Apache-2.0

package rpccode

import (
	"context"
	"errors"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
)

// Of returns the gRPC code of an error: its own if it is a status, OK for nil,
// and Internal if it is unknown.
func Of(err error) codes.Code {
	if s, ok := status.FromError(err); ok { // includes nil
		return s.Code()
	}
	switch {
	case errors.Is(err, state.ErrNotFound):
		return codes.NotFound
	case errors.Is(err, state.ErrInvalid):
		return codes.InvalidArgument
	case errors.Is(err, state.ErrExists): // before ErrConflict, which it also matches
		return codes.AlreadyExists
	case errors.Is(err, state.ErrConflict), errors.Is(err, state.ErrQuota), errors.Is(err, engine.ErrFormat):
		return codes.FailedPrecondition
	case errors.Is(err, engine.ErrStopped), errors.Is(err, engine.ErrNotLeader), errors.Is(err, engine.ErrStalled):
		return codes.Unavailable
	case errors.Is(err, engine.ErrFull), errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return codes.ResourceExhausted
	case errors.Is(err, context.Canceled):
		return codes.Canceled
	case errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded
	default:
		return codes.Internal
	}
}
