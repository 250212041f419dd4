// SPDX-License-Identifier: Apache-2.0

package request

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/rpccode"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/why"
)

// ToStatus maps an error to a gRPC status, for all services.
func ToStatus(err error) error {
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
	converted := status.Error(code, text)
	if limit, ok := errors.AsType[state.UnknownLimitError](err); ok {
		return refusal.WithSubject(converted, refusal.UnknownLimit, string(limit))
	}
	if errors.Is(err, state.ErrQuota) {
		return refusal.WithReason(converted, refusal.QuotaExceeded)
	}
	return converted
}

// PrefixStatus puts text before the message of a status, and keeps its code and details.
func PrefixStatus(prefix string, err error) error {
	s := status.Convert(err).Proto()
	s.Message = prefix + s.GetMessage()
	return status.ErrorProto(s)
}

// Invalid returns the error for a bad request. Its text begins with the field.
func Invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

// NotFound returns the error for a job that does not exist.
func NotFound(st *state.State, who Caller, id string) error {
	return status.Error(codes.NotFound, cmp.Or(explainAgedJob(st, who, id), fmt.Sprintf("%s %q", why.NoJob, Clip(id))))
}

// Clip truncates user input that is quoted in an error.
func Clip(s string) string { return text.Clip(s, 200) }
