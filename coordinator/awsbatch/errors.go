// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"errors"
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Error is an error as AWS reports it.
type Error struct {
	// Status is the HTTP status.
	Status int
	// Code is what SDKs turn into a typed exception, such as "ClientException".
	Code    string
	Message string
}

func (e *Error) Error() string { return e.Message }

// clientError returns the error of AWS Batch for anything that is wrong with a request.
func clientError(format string, args ...any) *Error {
	return &Error{Status: http.StatusBadRequest, Code: "ClientException", Message: fmt.Sprintf(format, args...)}
}

func badJSON(err error) *Error {
	return clientError("the request is not valid JSON for this operation: %v", err)
}

// toError translates the error of a gRPC call. What may pass by itself gets a status that SDKs retry.
func toError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	s := status.Convert(err)
	switch s.Code() {
	case codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.FailedPrecondition, codes.OutOfRange, codes.ResourceExhausted, codes.Unimplemented:
		return clientError("%s", s.Message())
	case codes.PermissionDenied, codes.Unauthenticated:
		return &Error{Status: http.StatusForbidden, Code: "AccessDeniedException", Message: s.Message()}
	default:
		return &Error{Status: http.StatusInternalServerError, Code: "ServerException", Message: s.Message()}
	}
}
