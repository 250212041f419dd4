// SPDX-License-Identifier: Apache-2.0

package api

import (
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/rpccode"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text"
)

var errStopping = status.Error(codes.Unavailable, "the coordinator is stopping")

// toStatus maps an error to a gRPC status, for all services of this package.
func toStatus(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	code := rpccode.Of(err)
	switch {
	case errors.Is(err, blob.ErrNotFound):
		code = codes.NotFound
	case errors.Is(err, blob.ErrDigest), errors.Is(err, blob.ErrTooLarge):
		code = codes.InvalidArgument
	case errors.Is(err, blob.ErrPeers):
		code = codes.Unavailable
	}
	text := err.Error()
	if code == codes.InvalidArgument {
		// Drop the operation and "invalid", which the caller knows. The text then
		// begins with the field, which the client looks up in the job file.
		text = strings.Replace(strings.TrimPrefix(text, "submit: "), state.ErrInvalid.Error()+": ", "", 1)
	}
	return status.Error(code, text)
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

func notFound(id string) error {
	return status.Errorf(codes.NotFound, "there is no job %q", clip(id))
}

func noNode(name string) error {
	return status.Errorf(codes.NotFound, "there is no node %q: `volley nodes` lists them", clip(name))
}

func noDevice(name string) error {
	return status.Errorf(codes.NotFound, "there is no device %q: `volley gpu ls` lists them", clip(name))
}

// clip truncates user input that is quoted in an error.
func clip(s string) string { return text.Clip(s, 200) }
