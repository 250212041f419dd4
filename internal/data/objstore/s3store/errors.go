// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"github.com/aws/smithy-go"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// kinds are the codes that servers agree on. Where a status says less than a code, the
// code decides: a quota is a 403 in Ceph.
var kinds = map[string]error{
	"NoSuchKey":                       objstore.ErrNotFound,
	"NoSuchBucket":                    objstore.ErrNoBucket,
	"PermanentRedirect":               objstore.ErrNoBucket, // it is in another region
	"PreconditionFailed":              objstore.ErrCondition,
	"AccessDenied":                    objstore.ErrDenied,
	"AuthorizationHeaderMalformed":    objstore.ErrDenied,
	"ExpiredToken":                    objstore.ErrDenied,
	"TokenRefreshRequired":            objstore.ErrDenied,
	"InvalidToken":                    objstore.ErrDenied,
	"InvalidAccessKeyId":              objstore.ErrDenied,
	"XAdminUserNotFound":              objstore.ErrDenied, // an unknown key in versitygw, with status 404
	"SignatureDoesNotMatch":           objstore.ErrDenied,
	"QuotaExceeded":                   objstore.ErrFull,
	"XMinioStorageFull":               objstore.ErrFull,
	"XMinioAdminBucketQuotaExceeded":  objstore.ErrFull,
	"NotImplemented":                  objstore.ErrUnsupported,
	"MethodNotAllowed":                objstore.ErrUnsupported,
	"RequestTimeTooSkewed":            objstore.ErrDenied,
	"AllAccessDisabled":               objstore.ErrDenied,
	"InvalidSecurity":                 objstore.ErrDenied,
	"AccountProblem":                  objstore.ErrDenied,
	"NotSignedUp":                     objstore.ErrDenied,
	"InsufficientStorage":             objstore.ErrFull,
	"XMinioStorageInsufficientVolume": objstore.ErrFull,
}

// statuses are for answers without a body, and codes that are not known.
var statuses = map[int]error{
	http.StatusUnauthorized:        objstore.ErrDenied,
	http.StatusForbidden:           objstore.ErrDenied,
	http.StatusNotFound:            objstore.ErrNotFound,
	http.StatusMethodNotAllowed:    objstore.ErrUnsupported,
	http.StatusPreconditionFailed:  objstore.ErrCondition,
	http.StatusNotImplemented:      objstore.ErrUnsupported,
	http.StatusInsufficientStorage: objstore.ErrFull,
}

// httpStatus is that of the server's answer, zero when there was none.
func httpStatus(err error) int {
	var answer interface{ HTTPStatusCode() int }
	if errors.As(err, &answer) {
		return answer.HTTPStatusCode()
	}
	return 0
}

// ErrorCode is that of the server's answer, such as NoSuchKey; empty when there was none.
func ErrorCode(err error) string {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return api.ErrorCode()
	}
	return ""
}

func kindOf(err error) error { return cmp.Or(kinds[ErrorCode(err)], statuses[httpStatus(err)]) }

// IsDenied reports whether an error of the SDK stands for objstore.ErrDenied.
func IsDenied(err error) bool { return err != nil && errors.Is(kindOf(err), objstore.ErrDenied) }

// IsExpired reports whether an error of the SDK is one with which servers refuse a session token that has ended.
func IsExpired(err error) bool {
	switch ErrorCode(err) {
	case "ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidAccessKeyId":
		return true
	}
	return false
}

// IsUntrusted reports whether the server's certificate was refused.
func IsUntrusted(err error) bool {
	_, ok := errors.AsType[*tls.CertificateVerificationError](err)
	return ok
}

// wrapError shortens an error of the SDK, puts where before it, and wraps the error of package objstore
// that stands for the server's answer.
func wrapError(where string, err error) error {
	var api smithy.APIError
	if !errors.As(err, &api) {
		return fmt.Errorf("%s: %w", where, err)
	}
	// The SDK's text names the call, the status, two ids and the code, in a line of 200
	// characters. The code and the id are what somebody would look for.
	text := api.ErrorCode()
	if m := api.ErrorMessage(); m != "" && m != text {
		text += ": " + m
	}
	var answer interface{ ServiceRequestID() string }
	if errors.As(err, &answer) && answer.ServiceRequestID() != "" {
		text += ", request " + answer.ServiceRequestID()
	}
	kind := kindOf(err)
	if kind == nil {
		return fmt.Errorf("%s: %s", where, text)
	}
	return fmt.Errorf("%s: %w (%s)", where, kind, text)
}
