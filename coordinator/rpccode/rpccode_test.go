// SPDX-License-Identifier: Apache-2.0

package rpccode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
)

func TestOf(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		err  error
		want codes.Code
	}{
		{nil, codes.OK},
		{errors.New("something"), codes.Internal},
		{status.Error(codes.Aborted, "own"), codes.Aborted},
		{engine.ErrStalled, codes.Unavailable},
		{state.ErrNotFound, codes.NotFound},
		{state.ErrInvalid, codes.InvalidArgument},
		{state.ErrConflict, codes.FailedPrecondition},
		{state.ErrQuota, codes.FailedPrecondition},
		{state.ErrExists, codes.AlreadyExists},
		{engine.ErrFormat, codes.FailedPrecondition},
		{engine.ErrStopped, codes.Unavailable},
		{engine.ErrNotLeader, codes.Unavailable},
		{engine.ErrFull, codes.ResourceExhausted},
		{&os.PathError{Op: "write", Path: "f", Err: syscall.ENOSPC}, codes.ResourceExhausted},
		{syscall.EDQUOT, codes.ResourceExhausted},
		{context.Canceled, codes.Canceled},
		{context.DeadlineExceeded, codes.DeadlineExceeded},
	} {
		if got := Of(tt.err); got != tt.want {
			t.Errorf("%v is %v, want %v", tt.err, got, tt.want)
		}
		if tt.err == nil {
			continue
		}
		if got := Of(fmt.Errorf("submit: %w", tt.err)); got != tt.want {
			t.Errorf("wrapped, %v is %v, want %v", tt.err, got, tt.want)
		}
	}
}
